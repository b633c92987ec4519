package proxy

import (
	"reflect"
	"time"

	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file avoids errors when replacing a single replica: the proxy holds requests, that is, keeps them waiting beyond
// the usual retry timeout, until the new replica responds.

// maxHeld limits how many requests a proxy holds during a handover, which is the replacement of a service's only
// replica. Each has a connection and up to 64 KiB of its body. Further requests get the usual retry timeout.
const maxHeld = 1024

// awaitsSuccessor reports whether a new request is worth holding. If the old replica has gone and nothing has changed
// for as long as a request is held, the site is down. The site is also down if all of its replicas are on dead nodes.
func (r *route) awaitsSuccessor(now time.Time, limit time.Duration) bool {
	dead := len(r.members) == 0 && len(r.listed.Replicas)+len(r.listed.Behind) > 0
	return r.listed.Handover && (len(r.draining) > 0 || !dead && now.Sub(r.changed) < limit)
}

// sameForHandover reports whether a route has no change that gives hope for a successor. An update's end gives none.
func sameForHandover(a, b Route) bool {
	a.ComparesVersions = b.ComparesVersions
	return reflect.DeepEqual(a, b)
}

// hold restarts the retry timeout of a request, up to the time limit for a handover. That limit is for the start of
// the successor, so the time in which the old replica finishes its requests does not count.
func (d *delivery) hold(draining bool) {
	if !d.held {
		select {
		case d.proxy.held <- struct{}{}:
			d.held = true
		default:
			return
		}
	}
	waited, limits := time.Since(d.began), d.proxy.limits
	if draining {
		d.drainWait = min(waited, domain.FinishLimit)
	}
	d.timeoutFrom = d.began.Add(min(waited, d.drainWait+limits.handover-limits.retryTimeout))
}

// release lets another request be held.
func (d *delivery) release() {
	if d.held {
		d.held = false
		<-d.proxy.held
	}
}
