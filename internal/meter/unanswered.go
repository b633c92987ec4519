package meter

import (
	"io"
	"time"
)

const (
	// Asking the kernel about each connection is not worth its cost for fewer than fewestAsked, and takes too much
	// memory for more than mostAsked.
	fewestAsked, mostAsked = 1, 5000
	// A request counts from slowFrom. After staleFrom, what the client sent last was probably no request, but for
	// example the reply to a ping.
	slowFrom, staleFrom = 20 * time.Millisecond, 5 * time.Second
)

// unanswered counts the connections on which a client waits for an answer. The number of open connections cannot tell
// them from those that are kept for later use. As with scans, the more it costs to ask, the less often that is done.
type unanswered struct {
	kernel interface {
		io.Closer
		clients() ([]exchange, error)
	}
	// share is the part of the open connections that was unanswered last time.
	share float64
	next  time.Time
}

// sample returns how many of the open connections of a process's network namespace are unanswered.
func (u *unanswered) sample(process string, open float64, now time.Time, replicas int) float64 {
	switch {
	case open < fewestAsked:
		return 0
	case !(open <= mostAsked):
		return unknown
	case !now.Before(u.next):
		cost := processorTime(func() { u.share = u.ask(process) })
		u.next = now.Add(cost * scanPause * time.Duration(replicas))
	}
	return u.share * open
}

func (u *unanswered) ask(process string) (share float64) {
	if u.kernel == nil {
		d, err := openSocketDiag(process)
		if err != nil {
			return unknown
		}
		u.kernel = d
	}
	all, err := u.kernel.clients()
	if err != nil {
		u.close()
		return unknown
	}
	waiting := 0
	for _, e := range all {
		if e.unanswered() {
			waiting++
		}
	}
	return float64(waiting) / float64(max(1, len(all)))
}

func (u *unanswered) close() {
	if u.kernel != nil {
		_ = u.kernel.Close()
		u.kernel = nil
	}
}

// exchange is what the kernel knows of the server's side of a connection.
type exchange struct {
	// sinceReceived and sinceSent are the ages of the last data, in steps of the kernel's tick of up to 10 ms.
	sinceReceived, sinceSent time.Duration
	// received and sent count segments with data, bareAcks those that were sent without.
	received, sent, bareAcks int64
}

// unanswered reports whether the client has spoken last.
func (e exchange) unanswered() bool {
	switch stream := e.received > 8*(e.sent+1); {
	case e.received == 0 || stream || e.sinceReceived < slowFrom:
		return false
	case e.sent == 0:
		return true
	case e.sinceReceived > staleFrom:
		return false
	case e.sinceReceived == e.sinceSent:
		// Either the answer came at once, or the next request did. A quick server acknowledges requests with its
		// answers. For a slow one the kernel does that alone.
		return e.bareAcks >= 3 && 2*e.bareAcks > e.received
	}
	return e.sinceReceived < e.sinceSent
}
