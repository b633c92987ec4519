package proxy

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file implements the reverse proxy's retries. A round tries each replica at most once. A held request is waiting
// for the replacement of a service's only replica (handover.go).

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

	tried       map[*replica]bool // has those that have failed; true if in this round
	again       bool              // the first round is over
	unanswered  bool              // the machine of the last replica has not responded
	failures    int               // for which the request may be to blame
	began       time.Time         // when it first failed or found no replica
	timeoutFrom time.Time         // the start of its retry timeout: began, unless it was held
	drainWait   time.Duration     // for which it was held while the old replica was still there
	held        bool              // it has a place in Proxy.held
}

func (d *delivery) run(options upstream.Options) {
	req, ok := upstream.Begin(d.w, d.r, options)
	if !ok {
		return
	}
	defer req.End()
	defer d.release()
	for {
		// Each attempt takes the newest table.
		rs, now := d.proxy.routes.Load(), time.Now()
		s := rs.host(d.name)
		route := s.route(d.path)
		if route == nil || route.redirects {
			d.noRoute()
			return
		}
		d.useHeaders(route)
		if !d.admit(route.rules) { // a request that has waited must not bypass a restriction added meanwhile
			return
		}
		if route.rules != nil && route.rules.Stopped {
			d.unavailable(route.rules)
			return
		}
		if !d.stripPrefix(req, s, route) {
			return
		}
		retryTimeout := d.proxy.limits.retryTimeout
		if mayReturn := d.unanswered && len(route.members) > 0; mayReturn {
			retryTimeout = max(retryTimeout, rs.downAfter)
		}
		// Replicas that were not tried yet get more time: a dead node may have had many.
		if d.waited(now, retryTimeout) && d.again || d.waited(now, 4*retryTimeout) {
			route.noReplica.count(now.Sub(d.began), true)
			d.unavailable(route.rules)
			return
		}
		to, late := route.choose(d.client, d.tried, now), false
		// In a handover, a request that could not be repeated waits for the replacement, unless too many do.
		isOverflow := !d.held && len(d.proxy.held) == cap(d.proxy.held)
		if to == nil && (req.Repeatable() || !route.listed.Handover || isOverflow) {
			to, late = route.chooseDraining(d.tried, now.Add(-d.proxy.limits.lastResort)), true
		}
		awaited := route.awaitsSuccessor(now, d.proxy.limits.handover)
		if to == nil {
			d.pause(rs, route)
		} else if d.attempt(&exchange{
			req: req, to: to, target: targetOf(d.r), resource: resourceOf(d.r, route.bySource), began: now,
			late: late, repeatable: req.Repeatable(),
		}, awaited) {
			return
		}
		if d.began.IsZero() {
			d.began = time.Now()
			d.timeoutFrom = d.began
		}
		if awaited || d.held && route.listed.Handover {
			d.hold(len(route.draining) > 0)
		}
	}
}

func (d *delivery) waited(now time.Time, limit time.Duration) bool {
	return !d.timeoutFrom.IsZero() && now.Sub(d.timeoutFrom) >= limit
}

func (d *delivery) noRoute() {
	upstream.Refuse(d.w, d.r, http.StatusNotFound, "no service has this path")
}

// pause ends a round, and waits for the next one or for a new table.
func (d *delivery) pause(rs *routes, route *route) {
	route.noReplica.open.Add(1)
	defer route.noReplica.open.Add(-1)
	wait := betweenRounds
	if len(d.tried)+len(route.draining) == 0 && d.again {
		wait = d.proxy.limits.retryTimeout - time.Since(d.timeoutFrom) // only a table can help
	}
	d.again = true
	for r := range d.tried {
		d.tried[r] = false
	}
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
	if d.again {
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
	unsent := upstream.Unsent(err)
	if log, _ := to.failures.Failed(began, ""); log {
		d.proxy.log.Info("a replica failed a request", "domain", d.name, "replica", to.backend.Addr, "err", err)
	}
	if _, before := d.tried[to]; !before && !(unsent && (e.late || awaited)) { // one that stops or starts may refuse
		e.count(took, true)
	}
	if d.tried == nil {
		d.tried = map[*replica]bool{}
	}
	d.tried[to] = true
	d.unanswered = upstream.Lost(err) || unsent && !errors.Is(err, syscall.ECONNREFUSED)
	if unsent || upstream.Lost(err) {
		to.unreachableAt.Store(new(time.Now()))
	} else {
		d.failures++
	}
	if unsent || req.Repeatable() && d.failures < upstream.MaxSends {
		return false
	}
	upstream.Refuse(d.w, d.r, http.StatusBadGateway, "the replica failed before it responded")
	return true
}
