package docker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file handles the wait for a new container's first successful health check. Swarm stops a container as soon as
// the check has used up its retries. Here the leader may allow a slow start more time (HealthTimeout), during which the
// check is "overdue". A migration, a service that is meant to exit during a deployment, need not become healthy.

// awaitFirstHealth waits until a container that has not been healthy yet should be inspected again. It stops one that
// has used up both its retries and the time that the leader allows.
func (c *Controller) awaitFirstHealth(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	told, _ := c.Readiness.Get()
	age := time.Since(healthcheck.StartedAt(have))
	left := told.HealthTimeout - age
	var again <-chan time.Time
	switch {
	case c.onlyExitCodeCounts():
	case healthcheck.Status(have) != container.Unhealthy:
		if interval := healthcheck.LateFirstCheck(have); interval > 0 && told.HealthTimeout > 0 {
			c.showHealth(cluster.CauseAwaitsHealth, statuscode.NotHealthyYet.Text(fmt.Sprintf(
				"it is checked only every %s, and gets no traffic "+
					"until then; shorten healthcheck.interval, or upgrade its node to Docker Engine 25", interval)))
		}
		again = healthcheck.PollTimer(have)
	case told.HealthTimeout == 0:
		return fmt.Errorf("%w%s", c.stopUnhealthy(ctx), c.inheritedCheck(have))
	case left <= 0:
		return overdueError{fmt.Errorf("%w; it did not become healthy within %s%s",
			c.stopUnhealthy(ctx), told.HealthTimeout, c.inheritedCheck(have))}
	default:
		c.mu.Lock()
		c.checkOrigin = c.inheritedCheck(have)
		c.mu.Unlock()
		c.showHealth(cluster.CauseHealthOverdue, statuscode.NotHealthyYet.Text(fmt.Sprintf(
			"%d checks failed%s; it has %s to become healthy%s",
			healthcheck.Retries(have), c.checkOutput(), told.HealthTimeout, c.inheritedCheck(have))))
		again = time.After(left)
	}
	select {
	case <-sub.C:
	case <-again:
	case <-c.Readiness.changed:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// onlyExitCodeCounts reports whether the task need not become healthy: it is a migration, or a job that has only its
// image's check.
func (c *Controller) onlyExitCodeCounts() bool {
	told, _ := c.Readiness.Get()
	if told.HealthTimeout == outcome.NoHealthTimeout {
		return true
	}
	return c.task.JobIteration != nil && !outcome.HasHealthCheck(&c.task.Spec)
}

// mustStayHealthy reports whether a check that has passed stops the container when it fails. A scheduled job is no
// migration, and nobody would notice that it hangs.
func (c *Controller) mustStayHealthy() bool {
	return !c.onlyExitCodeCounts() || c.task.ServiceAnnotations.Labels[cluster.LabelSchedule] != ""
}

// inheritedCheck returns a clause about a health check that comes from the image, or "". A worker often shares the
// image of a site, and can never pass the site's check.
func (c *Controller) inheritedCheck(have container.InspectResponse) string {
	check := have.Config.Healthcheck
	isPublished := c.task.NeedsIngress() || len(endpointPorts(c.task)) > 0
	if outcome.HasHealthCheck(&c.task.Spec) || isPublished {
		return ""
	}
	if check == nil || len(check.Test) == 0 {
		return ""
	}
	return fmt.Sprintf("; the check is the image's HEALTHCHECK %.80q; if it does not apply to this service, "+
		"set healthcheck.disable: true or use --no-healthcheck", strings.Join(check.Test[1:], " "))
}

// setupPoll is how often a container is inspected while it [Controller.mayBeInSetup].
const setupPoll = 250 * time.Millisecond

// mayBeInSetup reports whether an early check, one of the extra health checks right after the start, may have passed
// too soon. Databases initialize with a temporary server that opens no TCP port, but satisfies pg_isready or
// mysqladmin. A check at the configured interval would have come after that setup.
func (c *Controller) mayBeInSetup(have container.InspectResponse) bool {
	if c.rt.Listeners == nil || len(c.allExposedPorts()) == 0 {
		return false
	}
	if time.Since(healthcheck.StartedAt(have)) >= healthcheck.FirstDeclaredCheck(have) {
		return false
	}
	open, err := c.rt.Listeners(have.State.Pid)
	return err == nil && len(open) == 0
}

// showHealth reports a text once, although every check wakes the controller.
func (c *Controller) showHealth(cause cluster.Cause, text string) {
	c.Readiness.setCause(cause)
	if !c.ShowsHealth(text) {
		c.setShownHealth(text)
		c.showProblem(text)
	}
}

func (c *Controller) setShownHealth(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shownHealth = text
}

// ShowsHealth reports whether text is what the controller has last said about its wait for the health check.
func (c *Controller) ShowsHealth(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return text != "" && text == c.shownHealth
}

// overdueError is the result of a container that was stopped while its health check was overdue.
type overdueError struct{ cause error }

func (e overdueError) Error() string { return statuscode.HealthOverdue.Text(e.cause) }
func (e overdueError) Unwrap() error { return e.cause }

// Overdue returns an error if the container has used up its retries without ever being healthy.
func (c *Controller) Overdue() error {
	if c.Readiness.Cause() != cluster.CauseHealthOverdue {
		return nil
	}
	unhealthy := c.errUnhealthy()
	c.mu.Lock()
	defer c.mu.Unlock()
	return overdueError{fmt.Errorf("%w%s", unhealthy, c.checkOrigin)}
}
