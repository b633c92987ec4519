package dispatcher

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file prevents cascading failures. A node that is silent (sends no heartbeats) is marked Down, which causes work:
// its tasks move, and every routing table changes. If the cause was an overloaded leader or network, that work makes
// more nodes miss heartbeats. So the leader extends the timeout under load, and limits how many nodes connect at once.

const (
	// With this many new sessions in one period, a silent node may be waiting for its TLS handshake. That counts as a
	// mass silence.
	massArrival = 20

	// A timer that fires more than normalLag late shows that this machine is overloaded. A heartbeat then waits several
	// times on its way, so nodes get lagFactor times the excess as extra time, for lagMemory.
	normalLag = 50 * time.Millisecond
	lagFactor = 8
	lagMemory = 10 * time.Second

	// maxStarting is how many sessions may be between their request and their first routing table.
	maxStarting = 128
	// startLimit is how long a request waits to be among them, and how long a slow node keeps its place.
	startLimit = time.Second
)

var errBusy = errors.New("the leader is busy: many nodes are connecting at once; try again")

// overload has the signs that silent nodes may be alive. Only watchLiveness uses it.
type overload struct {
	lag      time.Duration // the greatest recent delay of a timer
	lagAt    time.Time
	massSeen time.Time // when a mass silence was last seen
	small    bool      // the cluster is too small to overload its leader
}

// observeLag records how late a timer has fired.
func (o *overload) observeLag(now time.Time, lag time.Duration) {
	if lag >= o.lag || now.Sub(o.lagAt) > lagMemory {
		o.lag, o.lagAt = lag, now
	}
}

// observeSilence records how many of the ready nodes are silent. It reports whether a mass silence has begun.
func (o *overload) observeSilence(now time.Time, count cluster.SilenceCount, t timing) (begun bool) {
	o.small = !count.IsLargeCluster()
	if !count.IsMass() {
		return false
	}
	begun = !o.massSilence(now, t)
	o.massSeen = now
	return begun
}

// observeArrivals records how many sessions have begun in the last period.
func (o *overload) observeArrivals(now time.Time, sessions uint64) {
	if sessions >= massArrival && !o.small {
		o.massSeen = now
	}
}

// massSilence reports whether many nodes are silent, or were so recently that the last ones are still returning.
func (o *overload) massSilence(now time.Time, t timing) bool {
	return now.Sub(o.massSeen) <= t.downAfter()
}

// downAfter returns the silence after which a node is Down, unless there is a mass silence.
func (o *overload) downAfter(t timing) time.Duration {
	return t.downAfter() + min(lagFactor*max(o.lag-normalLag, 0), 2*t.downAfter())
}

// extendReturn gives the nodes more time to find a new leader, for as long as many sessions begin in each period.
// Otherwise the last nodes would become suspect, and the changed table would have to be sent whole to each of them.
func (d *Dispatcher) extendReturn(now time.Time, sessions uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.timing
	if sessions >= massArrival && now.Sub(d.returnedBy) < t.suspectAfter() &&
		now.Sub(d.created) < 2*cluster.MassSilenceFactor*t.reconnectWindow() {
		d.returnedBy = later(d.returnedBy, now.Add(min(2*t.reconnectWindow(), t.downAfter())))
	}
}

// admit waits until a session may start. The caller calls started when the node has its routing table or the session
// has ended. A node that waits or is turned away is not silent.
func (d *Dispatcher) admit(ctx context.Context, nodeID string) (started func(), err error) {
	select {
	case d.starting <- struct{}{}:
	default:
		defer d.keepWaiting(nodeID)()
		select {
		case d.starting <- struct{}{}:
		case <-time.After(startLimit):
			return nil, errBusy
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	release := sync.OnceFunc(func() { <-d.starting })
	limit := time.AfterFunc(startLimit, release)
	return func() {
		limit.Stop()
		release()
	}, nil
}

// keepWaiting makes a node count as heard until done is called, because the node waits for the leader.
func (d *Dispatcher) keepWaiting(nodeID string) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting[nodeID]++
	return func() {
		member := d.cfg.Store.Snapshot().Node(nodeID) != nil
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.waiting[nodeID]--; d.waiting[nodeID] == 0 {
			delete(d.waiting, nodeID)
		}
		if member {
			d.heard[nodeID] = time.Now()
		}
	}
}
