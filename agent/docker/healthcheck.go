package docker

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// maxCheckOutput is how many characters of a health check's output a task's error has. The engine keeps 4 KiB.
const maxCheckOutput = 200

// errUnhealthy has the engine's text, as in Swarm, and what the health check printed. That is in no log.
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

// curlMeter matches the headings and rows of curl's progress meter. Other output can follow a row without a newline.
var curlMeter = regexp.MustCompile(`% Total +% Received +% Xferd.*|Dload +Upload +Total +Spent +Left +Speed|` +
	`\r(?: *[\d.]+[kMGTP]? ){8}[ \d:dh-]{26} [ \d.kMGTP]{5}`)

// lastCheck returns the end of what the last failed health check printed, as one line. Programs such as curl name the
// reason last.
func lastCheck(h *container.Health) string {
	for _, result := range slices.Backward(h.Log) {
		if result != nil && result.ExitCode != 0 {
			text := []rune(strings.Join(strings.Fields(curlMeter.ReplaceAllString(result.Output, " ")), " "))
			if len(text) > maxCheckOutput {
				return "..." + string(text[len(text)-maxCheckOutput:])
			}
			return string(text)
		}
	}
	return ""
}

// health returns the status of a container's health check.
func health(have container.InspectResponse) container.HealthStatus {
	if have.State.Health == nil || have.State.Health.Status == "" {
		return container.NoHealthcheck
	}
	if awaitsProbe(have) {
		return container.Starting
	}
	return have.State.Health.Status
}

const (
	// defaultRetries is the engine's.
	defaultRetries = 3
	// probePoll is how often a container is inspected between a pause and the result of its health check.
	probePoll = 500 * time.Millisecond
)

// awaitsProbe reports whether the container is unhealthy only because it is or was paused. The engine sets that status
// whenever it stops checking, and keeps it until a check passes. The count of failures stays true. The same applies
// after [Controller.withoutHeldChecks].
func awaitsProbe(have container.InspectResponse) bool {
	h := have.State.Health
	return h != nil && h.Status == container.Unhealthy && h.FailingStreak < retriesOf(have)
}

func retriesOf(have container.InspectResponse) int {
	if check := have.Config.Healthcheck; check != nil && check.Retries > 0 {
		return check.Retries
	}
	return defaultRetries
}

// probeTimer returns nil unless the container must be polled. Checks that fail after a pause do not change the status,
// so the engine sends no event for them.
func probeTimer(have container.InspectResponse) <-chan time.Time {
	if !awaitsProbe(have) || have.State.Paused {
		return nil
	}
	return time.After(probePoll)
}

// waitForHealth waits until the container should be inspected again.
func waitForHealth(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	select {
	case <-sub.C:
	case <-probeTimer(have):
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
