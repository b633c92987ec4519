package docker

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// errUnhealthy has the engine's text, as in Swarm.
var errUnhealthy = errors.New(protocol.UnhealthyText)

// health returns the status of a container's health check.
func health(have container.InspectResponse) container.HealthStatus {
	if have.State.Health == nil || have.State.Health.Status == "" {
		return container.NoHealthcheck
	}
	return have.State.Health.Status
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
	return &ExitError{Code: have.State.ExitCode, Cause: errUnhealthy}
}
