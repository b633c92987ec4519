package proxy

import (
	"errors"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// retries is what a request remembers of its failed attempts. A round tries each replica at most once. The zero value
// is for a request that has not failed.
type retries struct {
	tried map[*replica]bool // has the replicas that have failed; true if in this round
	// pastFirstRound is set once no replica was left to try.
	pastFirstRound bool
	// unanswered is set if the machine of the last replica has not responded.
	unanswered bool
	// blamed counts the failures that the request itself may have caused.
	blamed int

	began       time.Time     // when it first failed or found no replica
	timeoutFrom time.Time     // began, unless the request was held
	drainWait   time.Duration // for which it was held while the old replica was still there
}

// noteFailure records a failed attempt, and reports whether the replica could not be reached.
func (r *retries) noteFailure(to *replica, err error) (unreachable bool) {
	if r.tried == nil {
		r.tried = map[*replica]bool{}
	}
	r.tried[to] = true
	unsent, lost := upstream.Unsent(err), upstream.Lost(err)
	noConnection := unsent && !errors.Is(err, syscall.ECONNREFUSED)
	r.unanswered = lost || noConnection
	if !unsent && !lost {
		r.blamed++
	}
	return unsent || lost
}

// nextRound lets every replica be tried again.
func (r *retries) nextRound() {
	r.pastFirstRound = true
	for replica := range r.tried {
		r.tried[replica] = false
	}
}

// startTimeout starts the retry timeout, unless it runs already.
func (r *retries) startTimeout(now time.Time) {
	if r.began.IsZero() {
		r.began, r.timeoutFrom = now, now
	}
}

// restartTimeout is for a held request, and has no effect past the time limit for a handover. That limit is for the
// start of the successor, so the time in which the old replica finishes its requests does not count.
func (r *retries) restartTimeout(now time.Time, draining bool, retryTimeout, handover time.Duration) {
	waited := now.Sub(r.began)
	if draining {
		r.drainWait = min(waited, domain.FinishLimit)
	}
	r.timeoutFrom = r.began.Add(min(waited, r.drainWait+handover-retryTimeout))
}

// timedOut reports whether the request must give up.
func (r *retries) timedOut(now time.Time, timeout time.Duration) bool {
	if !r.pastFirstRound {
		timeout *= 4 // replicas that were not tried yet get more time: a dead node may have had many
	}
	return !r.timeoutFrom.IsZero() && now.Sub(r.timeoutFrom) >= timeout
}
