package proxy

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file has the reverse proxy's retry loop. A held request is waiting for the replacement of a service's only
// replica (handover.go).

// betweenRounds is the pause before the replicas are tried again, after all have failed.
const betweenRounds = 100 * time.Millisecond

// delivery is the retry loop of one request: it tries replicas until one responds.
type delivery struct {
	proxy      *Proxy
	w          http.ResponseWriter
	r          *http.Request
	name, path string
	client     netip.Addr

	headers        *responseHeaders // of its latest route
	admitted       *Rules           // that have let the request in
	user, password string           // once they were right
	task           string           // of the last replica that was tried

	retries retries
	held    bool // it has a place in Proxy.held
}

func (d *delivery) run(options upstream.Options) {
	req, ok := upstream.Begin(d.w, d.r, options)
	if !ok {
		return
	}
	defer req.End()
	defer d.release()
	for {
		rs, now := d.proxy.routes.Load(), time.Now() // each attempt takes the newest table
		route := d.enter(req, rs)
		if route == nil {
			return
		}
		if d.retries.timedOut(now, d.retryTimeout(rs, route)) {
			route.noReplica.count(now.Sub(d.retries.began), true)
			d.unavailable(route.rules)
			return
		}
		awaited := route.awaitsSuccessor(now, d.proxy.limits.handover)
		if to, late := d.choose(req, route, now); to == nil {
			d.pause(rs, route)
		} else if d.attempt(&exchange{
			req: req, to: to, target: targetOf(d.r), resource: resourceOf(d.r, route.bySource), began: now,
			late: late, repeatable: req.Repeatable(),
		}, awaited) {
			return
		}
		d.retries.startTimeout(time.Now())
		if awaited || d.held && route.listed.Handover {
			d.hold(len(route.draining) > 0)
		}
	}
}

// enter applies the rules of the request's route in a table. It returns nil if the client has got a response.
func (d *delivery) enter(req *upstream.Request, rs *routes) *route {
	host := rs.host(d.name)
	route := host.route(d.path)
	if route == nil || route.redirects {
		d.noRoute()
		return nil
	}
	d.useHeaders(route)
	if !d.admit(route.rules) { // a request that has waited must not bypass a restriction added meanwhile
		return nil
	}
	if route.rules != nil && route.rules.Stopped {
		d.unavailable(route.rules)
		return nil
	}
	if !d.stripPrefix(req, host, route) {
		return nil
	}
	return route
}

// retryTimeout is longer while an unreachable machine may still return.
func (d *delivery) retryTimeout(rs *routes, route *route) time.Duration {
	if mayReturn := d.retries.unanswered && len(route.members) > 0; mayReturn {
		return max(d.proxy.limits.retryTimeout, rs.downAfter)
	}
	return d.proxy.limits.retryTimeout
}

// choose returns the next replica of this round, or nil. late is set if the replica is draining.
func (d *delivery) choose(req *upstream.Request, route *route, now time.Time) (to *replica, late bool) {
	if to = route.choose(d.client, d.retries.tried, now); to != nil {
		return to, false
	}
	// In a handover, a request that could not be repeated waits for the replacement, unless too many do.
	isOverflow := !d.held && len(d.proxy.held) == cap(d.proxy.held)
	if route.listed.Handover && !req.Repeatable() && !isOverflow {
		return nil, false
	}
	return route.chooseDraining(d.retries.tried, now.Add(-d.proxy.limits.lastResort)), true
}

func (d *delivery) noRoute() {
	upstream.Refuse(d.w, d.r, http.StatusNotFound, "no service has this path")
}

// pause ends a round, and waits for the next one or for a new table.
func (d *delivery) pause(rs *routes, route *route) {
	route.noReplica.open.Add(1)
	defer route.noReplica.open.Add(-1)
	wait := betweenRounds
	if len(d.retries.tried)+len(route.draining) == 0 && d.retries.pastFirstRound {
		wait = d.proxy.limits.retryTimeout - time.Since(d.retries.timeoutFrom) // only a table can help
	}
	d.retries.nextRound()
	select {
	case <-time.After(wait):
	case <-rs.replaced:
	case <-d.r.Context().Done():
		panic(http.ErrAbortHandler)
	}
}

// attempt sends the request to a replica from choose, and reports whether the client has got a response. If awaited is
// set, the replica may not listen yet.
func (d *delivery) attempt(e *exchange, awaited bool) (done bool) {
	req, to, began := e.req, e.to, e.began
	d.task = to.task
	to.service.requests.Add(1)
	defer to.open.Add(-1)
	e.track()
	defer e.untrack()
	ctx := d.r.Context() // has the first limit, see Serve
	if d.retries.pastFirstRound {
		ctx = context.WithValue(ctx, dialLimit{}, d.proxy.limits.redial)
	}
	err := req.Send(ctx, to.backend)
	took := time.Since(began)
	switch {
	case err == nil && d.prefersPage(req):
		e.noteResponse(took)
		e.count(took, true)
		req.Drop()
		d.unavailable(d.admitted)
		return true
	case err == nil:
		d.release() // a response may never end
		to.unreachableAt.Store(nil)
		_, response := req.Head()
		d.headers.applyTo(response)
		e.forwardResponse(took)
		return true
	case ctx.Err() != nil:
		e.abandoned(took)
		panic(http.ErrAbortHandler) // or one that has only stopped sending would get an empty 200
	case errors.Is(err, upstream.ErrClient):
		upstream.Refuse(d.w, d.r, http.StatusBadRequest, err.Error())
		return true
	}
	if d.mayRetry(e, err, took, awaited) {
		return false
	}
	upstream.Refuse(d.w, d.r, http.StatusBadGateway, "the replica failed before it responded")
	return true
}

// mayRetry records a replica's failure, and reports whether the request may be sent again.
func (d *delivery) mayRetry(e *exchange, err error, took time.Duration, awaited bool) bool {
	if log, _ := e.to.failures.Failed(e.began, ""); log {
		d.proxy.log.Info("a replica failed a request", "domain", d.name, "replica", e.to.backend.Addr, "err", err)
	}
	unsent := upstream.Unsent(err)
	isExpected := unsent && (e.late || awaited) // a replica that stops or starts may refuse
	if _, failedBefore := d.retries.tried[e.to]; !failedBefore && !isExpected {
		e.count(took, true)
	}
	if unreachable := d.retries.noteFailure(e.to, err); unreachable {
		e.to.unreachableAt.Store(new(time.Now()))
	}
	return unsent || e.req.Repeatable() && d.retries.blamed < upstream.MaxSends
}
