package lb

import "time"

// State is the state of a backend.
type State int

const (
	// Unknown: the backend was not checked yet. It gets connections.
	Unknown State = iota
	// Up: the backend gets connections.
	Up
	// Down: the backend gets connections only if no backend is up.
	Down
)

func (s State) String() string {
	switch s {
	case Up:
		return "up"
	case Down:
		return "down"
	default:
		return "unknown"
	}
}

// health computes a backend's state from the results of checks and connections. It has no clock and no lock.
//
// good counts successful checks since the last failure of any kind, bad failed checks since the last success. The
// first check decides alone, so that the state of all backends is known after one round.
type health struct {
	rise, fall int
	state      State
	since      time.Time // of state
	good, bad  int
	refused    int       // failed connections of clients since the last success
	lastGood   time.Time // last successful connection or check
	lastErr    error     // last failure
}

// noSuccessPeriod is the time without any success after which failed connections of clients mark a backend as down.
// A node of a cluster forwards connections to replicas on all nodes. While one replica is failing or starting, some
// connections through every node fail.
const noSuccessPeriod = 250 * time.Millisecond

// checked records the result of a check, and returns whether the state has changed.
func (h *health) checked(err error, now time.Time) bool {
	if err == nil {
		h.good++
		h.bad, h.refused, h.lastGood = 0, 0, now
		if h.state == Unknown || h.state == Down && h.good >= h.rise {
			return h.become(Up, now)
		}
		return false
	}
	h.good = 0
	h.bad++
	h.lastErr = err
	if h.state == Unknown || h.state == Up && h.bad >= h.fall {
		return h.become(Down, now)
	}
	return false
}

// connectFailed records a failed connection of a client. After fall failures in a row without a success in
// noSuccessPeriod the backend is down, so that the next clients need not wait for the checks. If the backend has
// never worked, one failure is enough.
func (h *health) connectFailed(err error, now time.Time) bool {
	h.good = 0
	h.refused++
	h.lastErr = err
	if h.state == Down || !h.lastGood.IsZero() && (h.refused < h.fall || now.Sub(h.lastGood) < noSuccessPeriod) {
		return false
	}
	return h.become(Down, now)
}

// connected records a successful connection, or a response on one. Only checks can mark a backend as up again.
func (h *health) connected(now time.Time) {
	h.refused, h.lastGood = 0, now
}

func (h *health) become(s State, now time.Time) bool {
	h.state, h.since = s, now
	return true
}

// needsCheck reports whether the next check should follow soon, because the last one has failed.
func (h *health) needsCheck() bool { return h.state == Up && h.bad > 0 }
