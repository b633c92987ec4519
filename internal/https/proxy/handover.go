package proxy

import "time"

// maxHeld limits how many requests a proxy holds during handovers. Each has a connection and up to 64 KiB of its body.
// Further requests have the usual patience.
const maxHeld = 1024

// awaitsSuccessor reports whether a new request is worth holding. If the old replica has gone and nothing has changed
// for as long as a request is held, the site is down. So it is if all of its replicas are on dead nodes.
func (r *route) awaitsSuccessor(now time.Time, limit time.Duration) bool {
	dead := len(r.members) == 0 && len(r.listed.Replicas)+len(r.listed.Behind) > 0
	return r.listed.Handover && (len(r.draining) > 0 || !dead && now.Sub(r.changed) < limit)
}

// hold renews the patience of a request, up to the limit for a handover.
func (d *delivery) hold() {
	if !d.held {
		select {
		case d.proxy.held <- struct{}{}:
			d.held = true
		default:
			return
		}
	}
	d.timeoutFrom = d.began.Add(min(time.Since(d.began), d.proxy.limits.handover-d.proxy.limits.retryTimeout))
}

// release lets another request be held.
func (d *delivery) release() {
	if d.held {
		d.held = false
		<-d.proxy.held
	}
}
