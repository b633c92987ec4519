package converge

import (
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// "stack deploy" sends a service to the cluster only when the services in its Compose depends_on have met their
// conditions: started, healthy or completed. This file evaluates such a condition from a service's tasks.

// replacementWait is how long the orchestrator may take to replace a task that has attempts left.
const replacementWait = 5 * time.Second

// ErrRemoved replaces the daemon's error for a service that is gone, which names only its id.
var ErrRemoved = errors.New("it was removed during the deployment")

func errRemoved(name string) error {
	return fmt.Errorf("cannot wait for service %s: %w", name, ErrRemoved)
}

// checkCondition returns how many tasks meet a condition. If the condition cannot be met any more, failure says why.
func checkCondition(c compose.Condition, svc swarm.Service, current []swarm.Task) (met int, failure string) {
	for _, t := range current {
		switch state := t.Status.State; {
		case state == swarm.TaskStateComplete && c != compose.Healthy,
			state == swarm.TaskStateRunning && c != compose.Completed,
			state == swarm.TaskStateStarting && c == compose.Started:
			met++
		case tasklist.HasEnded(state) && !restarts(t) && !awaitsRetry(svc, t):
			ended := "has ended"
			if outcome.HasFailed(t) {
				ended = "failed"
			}
			failure = fmt.Sprintf("task %.12s %s and will not be restarted", t.ID, ended)
			if t.Status.Err != "" {
				failure += ": " + taskError(t)
			}
			return met, failure
		}
	}
	return met, ""
}

// awaitsRetry reports whether the running update may give the replica of an ended task a new one: the task is older
// than the update, or its node could not pull the image.
func awaitsRetry(svc swarm.Service, t swarm.Task) bool {
	if !outcome.IsUpdating(svc) || svc.UpdateStatus.StartedAt == nil {
		return false
	}
	isOlder := t.CreatedAt.Before(*svc.UpdateStatus.StartedAt) || wallclock.SetBackSince(t.Meta, svc.Meta)
	return isOlder || statuscode.CauseOf(asStored(t)) == cluster.CausePullFailed
}

// restarts reports whether another task will replace one that has ended, by its restart policy.
func restarts(t swarm.Task) bool {
	p := t.Spec.RestartPolicy
	switch {
	case outcome.FinishedInit(&cluster.Task{Task: t}):
		return false
	case p == nil:
		return true
	case p.Condition == swarm.RestartPolicyConditionNone:
		return false
	case p.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State == swarm.TaskStateComplete:
		return false
	case p.MaxAttempts != nil && *p.MaxAttempts > 0:
		return time.Since(t.Status.Timestamp) <= replacementWait
	}
	return true
}
