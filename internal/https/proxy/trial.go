package proxy

import (
	"sync"
	"time"
)

const (
	// trialAfter is how many requests in a row the new version of a service must fail to get only trial requests.
	trialAfter = 3
	// The pause between trial requests grows by trialStep with each failure.
	trialStep, longestTrialPause = 500 * time.Millisecond, 2500 * time.Millisecond
)

// trial limits the requests to a service's replicas that are [Replica.OnTrial], while all of them fail. So the leader
// can give a version time to warm up, and one that never works costs few requests. Any success ends the limit.
type trial struct {
	mu       sync.Mutex // guards the fields below
	failures int        // in a row
	chosen   time.Time  // when one of the replicas last got a request
}

// rests reports whether a replica is to get a request only if no other can.
func (r *replica) rests(now time.Time) bool {
	if !r.onTrial.Load() {
		return false
	}
	t := &r.service.trial
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures >= trialAfter && now.Sub(t.chosen) < min(time.Duration(t.failures)*trialStep, longestTrialPause)
}

func (t *trial) noteChosen(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.chosen) > 2*longestTrialPause { // the failures may be those of an earlier version
		t.failures = 0
	}
	t.chosen = now
}

func (t *trial) noteResult(failed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures++; !failed {
		t.failures = 0
	}
}
