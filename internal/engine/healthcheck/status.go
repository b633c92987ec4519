package healthcheck

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/container"
)

const (
	// defaultRetries and defaultTimeout are the engine's.
	defaultRetries, defaultTimeout = 3, 30 * time.Second
	// ExitTimedOut is the engine's exit code for a check that has exceeded its timeout.
	ExitTimedOut = -1
	// probePoll is how often a container is inspected between a pause and the result of its health check.
	probePoll = 500 * time.Millisecond
)

// Status returns the status of a container's health check.
func Status(have container.InspectResponse) container.HealthStatus {
	if have.State.Health == nil || have.State.Health.Status == "" {
		return container.NoHealthcheck
	}
	if awaitsProbe(have) {
		return container.Starting
	}
	return have.State.Health.Status
}

// awaitsProbe reports whether the container is unhealthy only because it is or was paused. The engine sets that status
// whenever it stops checking, and keeps it until a check passes. The count of failures stays true. The same applies
// after the agent has discounted failures from a time when the node delayed connections to a service whose only replica
// was being replaced.
func awaitsProbe(have container.InspectResponse) bool {
	h := have.State.Health
	return h != nil && h.Status == container.Unhealthy && h.FailingStreak < Retries(have)
}

// Retries returns how many consecutive failures make the container unhealthy.
func Retries(have container.InspectResponse) int {
	if check := have.Config.Healthcheck; check != nil && check.Retries > 0 {
		return check.Retries
	}
	return defaultRetries
}

// TimedOut reports whether the engine has ended the last check at its timeout. A check that it could not start has the
// same exit code.
func TimedOut(have container.InspectResponse) bool {
	h, check := have.State.Health, have.Config.Healthcheck
	if h == nil || check == nil || len(h.Log) == 0 {
		return false
	}
	last := h.Log[len(h.Log)-1]
	return last != nil && last.ExitCode == ExitTimedOut &&
		last.End.Sub(last.Start) >= cmp.Or(check.Timeout, defaultTimeout)
}

// PollTimer returns nil unless the container must be polled. Checks that fail after a pause do not change the status,
// so the engine sends no event for them.
func PollTimer(have container.InspectResponse) <-chan time.Time {
	if !awaitsProbe(have) || have.State.Paused {
		return nil
	}
	return time.After(probePoll)
}

// StartedAt returns when a running container was started. The agent may have been restarted since.
func StartedAt(have container.InspectResponse) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, have.State.StartedAt); err == nil && at.Before(time.Now()) {
		return at
	}
	return time.Now()
}

// Interval returns the time between two checks after the start period.
func Interval(check *container.HealthConfig) time.Duration {
	return cmp.Or(check.Interval, defaultInterval)
}
