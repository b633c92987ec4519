package proxy

import (
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file tracks each proxied request, for the error counts of its replica and for connection draining. A request
// hangs if it waits far longer than earlier responses for the same target, a hash of its method and URL (hangs.go).

// exchange is one request at one replica, from its sending to the end of the response.
type exchange struct {
	req        *upstream.Request
	to         *replica
	target     uint64
	resource   uint64
	began      time.Time
	late       bool        // the replica was already draining
	repeatable bool        // see upstream.Request.Repeatable
	responded  atomic.Bool // the response headers have arrived
	counted    atomic.Bool
	hung       atomic.Bool // see noteUnanswered
}

// track lists the exchange as open at its replica, until untrack.
func (e *exchange) track() {
	e.to.mu.Lock()
	defer e.to.mu.Unlock()
	e.to.exchanges[e] = struct{}{}
}

func (e *exchange) untrack() {
	e.to.mu.Lock()
	defer e.to.mu.Unlock()
	delete(e.to.exchanges, e)
}

// count counts the request, unless it was counted while it hung.
func (e *exchange) count(took time.Duration, failed bool) {
	if !e.counted.Swap(true) {
		e.to.count(took, failed)
	}
}

// forwardResponse sends the replica's response to the client. took is the time until its headers arrived.
func (e *exchange) forwardResponse(took time.Duration) {
	e.responded.Store(true)
	if e.req.Expired() {
		e.abandoned(took)
	} else {
		e.noteResponse(took)
	}
	if e.req.GRPC() {
		defer func() { e.count(took, e.req.Failed()) }() // the status comes last
	} else {
		e.count(took, e.req.Failed())
	}
	e.req.Answer()
}

// abandoned counts a request whose client has given up. Clients leave for many reasons, so few of these are errors.
func (e *exchange) abandoned(waited time.Duration) {
	last := e.to.lastResponse.Load()
	unresponsive := last == nil || time.Since(*last) >= unresponsiveAfter
	unanswered := waited >= minHang && e.req.Waits()
	if unanswered {
		e.noteUnanswered(waited)
	}
	e.count(waited, unanswered && e.to.service.byTarget.overdue(e.target, waited, unresponsive))
}

// countIfHanging counts a request that hangs, so that a client with a long timeout does not hide the failure.
func (e *exchange) countIfHanging(now time.Time) {
	waited := now.Sub(e.began)
	if waited < minOpenHang || e.responded.Load() || !e.req.Waits() {
		return
	}
	e.noteUnanswered(waited)
	if e.to.service.byTarget.overdue(e.target, waited, false) {
		e.count(waited, true)
	}
}

// holdsReplica reports whether a replica that drains has to finish the request before it stops. Steady traffic
// must not prolong the drain, so it does not wait for a late request that the replacement can still answer.
func (e *exchange) holdsReplica() bool {
	canMove := e.late && e.repeatable && !e.responded.Load()
	return !canMove && !e.req.Stream()
}
