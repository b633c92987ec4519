package proxy

import (
	"reflect"
	"time"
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

// hold restarts the retry timeout of a request, unless too many are held.
func (d *delivery) hold(draining bool) {
	if !d.held {
		select {
		case d.proxy.held <- struct{}{}:
			d.held = true
		default:
			return
		}
	}
	d.retries.restartTimeout(time.Now(), draining, d.proxy.limits.retryTimeout, d.proxy.limits.handover)
}

// release lets another request be held.
func (d *delivery) release() {
	if d.held {
		d.held = false
		<-d.proxy.held
	}
}
