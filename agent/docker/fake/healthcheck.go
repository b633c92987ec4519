package fake

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
)

// These are the engine's.
const defaultRetries, maxHealthLog = 3, 5

// healthcheck returns the container's own check, or else its image's.
func (c *instance) healthcheck() *container.HealthConfig {
	return cmp.Or(c.want.Config.Healthcheck, c.program.Healthcheck)
}

// RecordCheck ends a health check of a container with [Program.ManualChecks]. It counts failures as the engine does.
func (e *Engine) RecordCheck(id string, began time.Time, exitCode int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c, err := e.findLocked(id)
	if err != nil || !c.state.Running || c.state.Health == nil {
		return
	}
	check, was := c.healthcheck(), c.state.Health
	h := *was // callers of Inspect still read the old value
	h.Log = append(slices.Clone(h.Log), &container.HealthcheckResult{Start: began, End: time.Now(), ExitCode: exitCode})
	h.Log = h.Log[max(0, len(h.Log)-maxHealthLog):]
	started, _ := time.Parse(time.RFC3339Nano, c.state.StartedAt) // Start has formatted it
	inStartPeriod := h.Status == container.Starting && began.Sub(started) < check.StartPeriod
	switch {
	case exitCode == 0:
		h.Status, h.FailingStreak = container.Healthy, 0
	case !inStartPeriod:
		if h.FailingStreak++; h.FailingStreak >= cmp.Or(check.Retries, defaultRetries) {
			h.Status = container.Unhealthy
		}
	}
	c.state.Health = &h
	e.emitLocked(c, events.ActionExecDie)
	if h.Status != was.Status {
		e.emitLocked(c, events.ActionHealthStatus+": "+events.Action(h.Status))
	}
}
