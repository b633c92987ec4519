package docker

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// During a hold, a node makes new connections to a service wait while the service's only replica is being replaced. The
// health checks of that service's clients may then fail. This file discounts such failures, so that the clients are not
// restarted.

const (
	// heldCheckTime is after how long a failed check counts as hung. Few programs have a shorter connect timeout.
	heldCheckTime = time.Second
	// maxHeldFailure limits how long a series of holds keeps an unhealthy container.
	maxHeldFailure = 5 * time.Minute
)

// withoutHeldChecks returns a container's health, with its failures counted from the last one that a held connection
// may have caused. With too few failures left, [healthcheck.Status] reports it as starting. The caller holds c.mu.
func (c *Controller) withoutHeldChecks(have container.InspectResponse) *container.Health {
	h, check := have.State.Health, have.Config.Healthcheck
	c.wasHealthy = c.wasHealthy || c.task.Running() || healthcheck.Status(have) == container.Healthy
	if c.rt.Held == nil || check == nil || healthcheck.Status(have) != container.Unhealthy {
		return h
	}
	for i, result := range slices.Backward(h.Log) {
		if result == nil || !c.mayHaveBeenHeld(result) {
			continue
		}
		period := healthcheck.Interval(check) + max(0, result.End.Sub(result.Start))
		if extraFailures := h.FailingStreak - healthcheck.Retries(have); extraFailures > int(maxHeldFailure/period) {
			break
		}
		return &container.Health{Status: h.Status, FailingStreak: len(h.Log) - 1 - i, Log: h.Log}
	}
	return h
}

// mayHaveBeenHeld reports whether a hold can explain a failed check. One that hangs may be waiting for any service,
// through a published port or another service. One that fails quickly may have found the program's connection pool
// blocked, but that is no excuse for a container that has never worked.
func (c *Controller) mayHaveBeenHeld(result *container.HealthcheckResult) bool {
	anywhere, onNetwork := c.rt.Held(c.task, result.Start, result.End)
	hung := result.ExitCode == healthcheck.ExitTimedOut || result.End.Sub(result.Start) >= heldCheckTime
	if anywhere && hung {
		return true
	}
	return onNetwork && c.wasHealthy
}
