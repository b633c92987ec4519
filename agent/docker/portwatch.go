package docker

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file watches the ports of a container that already counts as running, and reports problems in its task's status.
// It compares them with the service's domains and its baseline: how the last good version listened and responded
// (readiness.go). A "late" container has not met the baseline in time, but was left running.

// lateRecheckInterval is the time between two probes of a running container that has not met its baseline.
const lateRecheckInterval = 10 * time.Second

// watchPorts reports a closed port of the running container in the task's status, until the port opens. It checks again
// when the domains change. The returned function stops the watch.
func (c *Controller) watchPorts(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { c.reportFirstListener(ctx) })
	wg.Go(func() {
		pauses := retry.Pauses{Min: maxCheckPause, Max: maxReadyPause}
		for ctx.Err() == nil {
			var again <-chan time.Time
			cause := c.Readiness.Cause()
			problem := c.closedPort(ctx)
			c.showProblem(problem)
			if c.Readiness.Cause() != cause && c.canReportStatus() {
				c.reportStatus()
			}
			if problem != "" {
				again = time.After(pauses.Next())
			} else if c.Readiness.Cause() == cluster.CauseReadyTimeout { // the site responds with errors
				again = time.After(lateRecheckInterval)
			}
			select {
			case <-again:
			case <-c.Readiness.changed:
			case <-ctx.Done():
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// closedPort describes a port of a domain or of the baseline on which the container does not listen, or returns "".
// It also notes when a late container has met the baseline.
func (c *Controller) closedPort(ctx context.Context) string {
	told, _ := c.Readiness.Get()
	if told.Timeout == 0 {
		if len(told.Expected) > 0 { // the user has accepted the container as it is
			c.Readiness.met("")
		}
		return ""
	}
	var ports []uint16
	for _, d := range told.Domains {
		ports = append(ports, d.Port)
	}
	if warnings := c.DomainWarnings(ports); len(warnings) > 0 {
		return warnings[0]
	}
	expected, _ := c.expected()
	lack := c.unmet(ctx, expected, outcome.SlowestPage)
	if !lack.listens {
		return c.withAcceptHint(lack.text)
	}
	if lack.text == "" && len(expected) > 0 {
		c.Readiness.met(passedCause(expected))
	}
	return ""
}

// markIfNotListening marks a stack's new replica that may be a database in its first initialization. Meanwhile the
// leader does not hold the crashes of its clients against them. Waiting instead would hold up every worker that has the
// image of a server.
func (c *Controller) markIfNotListening() {
	if c.isNewInStack() && c.Readiness.Cause() == "" && c.exposesWithoutListening() {
		c.Readiness.setCause(cluster.CauseNotListening)
	}
}

// isNewInStack reports whether the task is the first of a replica that 'miniswarm stack deploy' has made.
func (c *Controller) isNewInStack() bool {
	told, _ := c.Readiness.Get()
	return told.HealthTimeout > 0 && c.task.Replaces == ""
}

// exposesWithoutListening reports whether the container exposes a port, but listens on no TCP port at all.
func (c *Controller) exposesWithoutListening() bool {
	return c.rt.Listeners != nil && len(c.allExposedPorts()) > 0 && len(c.newProbe().tcp()) == 0
}

// reportFirstListener clears the mark of markIfNotListening once the container listens on a TCP port.
func (c *Controller) reportFirstListener(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lenientTimeout)
	defer cancel()
	pauses := retry.Pauses{Min: maxCheckPause, Max: maxReadyPause}
	for c.Readiness.Cause() == cluster.CauseNotListening && retry.Sleep(ctx, pauses.Next()) {
		if len(c.newProbe().tcp()) > 0 && c.canReportStatus() {
			c.Readiness.setCause(cluster.CauseListening)
			c.reportStatus()
		}
	}
}
