package proxy

import (
	"sync"
	"sync/atomic"
	"time"
)

// This file ejects a hung replica from load balancing: it gets only trial requests until it responds to anything.
// Clients that give up leave it without open requests, so it would otherwise keep its share. Long polls, overload and a
// stuck database affect all replicas alike, so a replica is ejected only after another one, without recent hangs, has
// served the resource for which it hangs.

const (
	// hangsToEject is how many requests must hang while their replica responds to nothing.
	hangsToEject = 2
	// probation is how many responses a replica must give after a hang until they count against other replicas.
	probation = 8
	// stickyDelay is how long a replica must hang until sticky clients move, because they may lose their sessions.
	stickyDelay = 30 * time.Second
	// A trial is due after both trialPause and trialRequests, so that trials are rare on busy and on quiet sites. Both
	// start low, for a replica that has only frozen briefly, and double with each trial.
	trialPause, trialRequests, maxDoublings = 3 * time.Second, 4, 3
)

// serviceHistory is what the replicas of one service share.
type serviceHistory struct {
	byTarget, byResource responseTimes
	requests             atomic.Int64
	lastNewHang          atomic.Pointer[time.Time] // of a replica that had no stall; set before any has one
	trial                trial
}

// stall is a period in which a replica's requests hang, and it responds to none.
type stall struct {
	service *serviceHistory
	began   time.Time

	mu              sync.Mutex // guards the fields below
	hangs, trials   int
	resource        uint64    // of the last hang
	servedElsewhere time.Time // when another replica last served a resource that hung
	nextTrial       time.Time
	nextTrialCount  int64 // of service.requests
	trialHung       bool  // since the counts were last taken
}

// noteResponse records the time until the response headers, and ends the replica's stall.
func (e *exchange) noteResponse(took time.Duration) {
	r, now := e.to, e.began.Add(took)
	r.mu.Lock()
	r.lastResponse.Store(&now)
	r.stall.Store(nil)
	r.counts.Responded = true
	healthy := r.probation == 0 && !e.req.Failed()
	r.probation = max(r.probation-1, 0)
	r.mu.Unlock()
	r.service.byTarget.add(e.target, took, healthy, now)
	r.service.byResource.add(e.resource, took, healthy, now)
}

// noteUnanswered records a hang, at most once, if the request has waited too long for its resource.
func (e *exchange) noteUnanswered(waited time.Duration) {
	r, now := e.to, e.began.Add(waited)
	if !r.service.byResource.overdue(e.resource, waited, false) || e.hung.Swap(true) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probation = probation
	if last := r.lastResponse.Load(); last != nil && last.After(e.began) {
		return
	}
	if r.stall.Load() == nil {
		r.service.lastNewHang.Store(&now)
		r.stall.Store(&stall{service: r.service, began: e.began})
	}
	s := r.stall.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs++
	s.resource, s.trialHung = e.resource, s.trials > 0
	s.scheduleTrial(now)
}

// ejected reports whether the replica is to blame for its stall. The caller holds s.mu.
func (s *stall) ejected() bool {
	if served := s.service.byResource.lastHealthy(s.resource); served.After(s.servedElsewhere) {
		s.servedElsewhere = served
	}
	return s.hangs >= hangsToEject && s.servedElsewhere.After(*s.service.lastNewHang.Load())
}

// scheduleTrial begins the pause before the next trial. The caller holds s.mu.
func (s *stall) scheduleTrial(now time.Time) {
	doublings := min(s.trials, maxDoublings)
	s.nextTrial = now.Add(trialPause << doublings)
	s.nextTrialCount = s.service.requests.Load() + trialRequests<<doublings
}

// awaitsTrial reports whether the replica is ejected, and no trial is due. s may be nil.
func (s *stall) awaitsTrial(now time.Time) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	due := !now.Before(s.nextTrial) && s.service.requests.Load() >= s.nextTrialCount
	return !due && s.ejected()
}

// noteChosen counts a request for an ejected replica as its trial. s may be nil.
func (s *stall) noteChosen(now time.Time) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ejected() {
		s.trials++
		s.scheduleTrial(now)
	}
}

// takeHung reports whether a trial has hung since the last call. s may be nil.
func (s *stall) takeHung() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hung := s.trialHung && s.ejected()
	s.trialHung = false
	return hung
}

// stallOf returns the stall for which the route may eject a replica, or nil.
func (r *route) stallOf(to *replica, now time.Time) *stall {
	s := to.stall.Load()
	if s == nil || r.listed.ComparesVersions {
		return nil
	}
	if r.bySource && now.Sub(s.began) < stickyDelay {
		return nil
	}
	return s
}
