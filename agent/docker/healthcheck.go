package docker

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// This file stops a container that has failed its health check, and builds the error with which its task fails.

// errUnhealthy returns Swarm's error for an unhealthy container, plus the health check's output, which appears in no
// log.
func (c *Controller) errUnhealthy() error {
	return errors.New(protocol.UnhealthyText + c.checkOutput())
}

// checkOutput returns a clause with what the failed health check printed, "" for nothing.
func (c *Controller) checkOutput() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failedCheck == "" {
		return ""
	}
	return fmt.Sprintf("; its health check printed %q", c.failedCheck)
}

// forgetFailedCheck keeps the output from a slow start out of the error for a later failure.
func (c *Controller) forgetFailedCheck() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failedCheck = ""
}

// waitForHealth waits until the container should be inspected again.
func waitForHealth(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	select {
	case <-sub.C:
	case <-healthcheck.PollTimer(have):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// wasUnhealthy reports whether the running container has failed its health check, also before the agent's restart. The
// task has then left the routes, and must end even if the container has recovered.
func (c *Controller) wasUnhealthy() bool { return c.unhealthy || protocol.Unhealthy(c.task.Status) }

// drainAndStop ends a container that became unhealthy while it got connections.
func (c *Controller) drainAndStop(ctx context.Context) error {
	c.unhealthy = true
	if c.Drain != nil {
		if err := c.Drain(ctx); err != nil {
			return err
		}
	}
	c.waitForAccepts(ctx)
	c.forgetClosed(ctx)
	return c.stopUnhealthy(ctx)
}

// stopUnhealthy stops a container whose health check failed. The error fails the task, which is then replaced.
func (c *Controller) stopUnhealthy(ctx context.Context) error {
	if err := c.stop(ctx); err != nil {
		return err
	}
	have, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	return &ExitError{Code: have.State.ExitCode, Cause: c.errUnhealthy()}
}
