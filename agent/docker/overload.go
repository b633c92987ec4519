package docker

import (
	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// A health check shares its container's queue and CPUs with the clients, so it times out under overload. Stopping the
// container would fail its requests and move its load to the others. So a timeout does not count if the container has
// responded to a client since the check before. Its sockets are watched only while checks time out.

// overload follows one series of failed health checks.
type overload struct {
	failures int         // at the last inspection
	limit    int         // the container is spared while it has fewer failures; 0 if it has not been watched
	watch    func() bool // ends the watch, and reports whether there was a response; nil without a watch
}

func (o *overload) endWatch() (responded bool) {
	responded = o.watch != nil && o.watch()
	o.watch = nil
	return responded
}

// spares reports whether the container keeps running even if the engine calls it unhealthy.
func (c *Controller) spares(o *overload, have container.InspectResponse) bool {
	h := have.State.Health
	if h == nil || c.rt.WatchResponses == nil || c.sharesSockets() {
		return false
	}
	if h.FailingStreak != o.failures {
		c.countFailure(o, have)
	}
	spared := o.failures < o.limit
	if spared {
		c.forgetFailedCheck()
	}
	return spared
}

// countFailure updates o after a check.
func (c *Controller) countFailure(o *overload, have container.InspectResponse) {
	failures, retries := have.State.Health.FailingStreak, healthcheck.Retries(have)
	responded := o.endWatch()
	if failures < o.failures { // a check has passed
		o.limit = 0
	}
	if o.failures = failures; failures == 0 || !healthcheck.TimedOut(have) {
		return
	}
	var err error
	switch o.watch, err = c.rt.WatchResponses(have.State.Pid); {
	case err != nil:
		c.log.Debug("cannot watch container's responses", "err", err, "effect", "timeouts of its health check count")
	case o.limit == 0:
		// It is watched for at least one whole check. After a restart of the agent, the next one may be about to end.
		o.limit = max(retries, failures+min(failures, 2))
	case responded:
		o.limit = failures + retries
		if failures == retries {
			c.log.Warn("health check times out, but container responds to clients", "effect", "it keeps running",
				"todo", "it is probably overloaded; 'miniswarm service stats SERVICE' shows what would help")
		}
	}
}
