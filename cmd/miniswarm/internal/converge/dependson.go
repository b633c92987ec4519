package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/compose"
)

// ErrRemoved replaces the daemon's error for a service that is gone, which names only its id.
var ErrRemoved = errors.New("it was removed during the deployment")

// Dependency waits until a service fulfils the condition that another service has in depends_on. It returns an error
// if that cannot happen any more.
func (w Waiter) Dependency(ctx context.Context, id, name string, dep compose.Dependency, quiet bool) error {
	cl := w.Client
	out := &progressPrinter{write: w.Out, printed: make(map[string]string), quiet: quiet}
	monitor := newServiceMonitor(ctx)
	err := Poll(ctx, func() (bool, error) {
		svc, _, err := cl.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
		if errdefs.IsNotFound(err) {
			return false, fmt.Errorf("cannot wait for service %s: %w", name, ErrRemoved)
		}
		if err != nil {
			return false, fmt.Errorf("cannot tell whether service %s is ready: %w", name, err)
		}
		tasks, err := tasklist.Get(ctx, cl, "service", id, "_up-to-date", "true")
		if err != nil {
			return false, fmt.Errorf("cannot tell whether service %s is ready: %w", name, err)
		}
		current := tasklist.NewestBySlot(tasks)
		met, needed, failure := checkCondition(dep.Condition, svc, current)
		if failure != "" {
			return false, fmt.Errorf("%s: service %s cannot meet the condition %s: %s", dep.Position, name,
				dep.Condition, failure)
		}
		if (needed > 0 || svc.Spec.Mode.Replicated != nil) && met >= needed { // a service may have 0 replicas
			status := fmt.Sprintf("reached %s, %d out of %d tasks", dep.Condition, met, needed)
			out.line(message{ID: name, Status: status})
			return true, nil
		}
		status := fmt.Sprintf("waiting for %s, %d out of %d tasks", dep.Condition, met, needed)
		out.line(message{ID: name, Status: status})
		if i := slices.IndexFunc(current, lacksNode); i >= 0 {
			for _, r := range pendingReasons(ctx, cl, current[i].ID) {
				out.line(r)
			}
		}
		for _, t := range current {
			if t.Status.Err != "" {
				task := tasklist.Name(name, t) // the id for a global service
				out.line(message{ID: name, Status: fmt.Sprintf("task %s: %s", task, t.Status.Err)})
			}
		}
		return false, monitor.check(ctx, w, svc, tasks)
	})
	return monitor.explain(ctx, cl, id, err)
}

// checkCondition returns how many tasks meet a condition and how many are needed. If the condition cannot be met any
// more, failure says why.
func checkCondition(c compose.Condition, svc swarm.Service, current []swarm.Task) (met, needed int, failure string) {
	needed = neededTasks(svc, len(current))
	if u := svc.UpdateStatus; u != nil &&
		(u.State == swarm.UpdateStatePaused || u.State == swarm.UpdateStateRollbackPaused) {
		return 0, needed, cmp.Or(u.Message, "its update is paused")
	}
	for _, t := range current {
		switch state := t.Status.State; {
		case state == swarm.TaskStateComplete && c != compose.Healthy,
			state == swarm.TaskStateRunning && c != compose.Completed,
			state == swarm.TaskStateStarting && c == compose.Started:
			met++
		case tasklist.HasEnded(state) && !restarts(t) && !awaitsRetry(svc, t):
			ended := "has ended"
			if tasklist.HasFailed(t) {
				ended = "failed"
			}
			failure = fmt.Sprintf("task %.12s %s and will not be restarted", t.ID, ended)
			if t.Status.Err != "" {
				failure += ": " + t.Status.Err
			}
			return met, needed, failure
		}
	}
	return met, needed, ""
}

// awaitsRetry reports whether a task has ended before the running update began, which gives its replica a new task.
func awaitsRetry(svc swarm.Service, t swarm.Task) bool {
	return IsUpdating(svc) && svc.UpdateStatus.StartedAt != nil && t.CreatedAt.Before(*svc.UpdateStatus.StartedAt)
}

// restarts reports whether another task will replace one that has ended, by its restart policy.
func restarts(t swarm.Task) bool {
	p := t.Spec.RestartPolicy
	switch {
	case p == nil:
		return true
	case p.Condition == swarm.RestartPolicyConditionNone:
		return false
	case p.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State == swarm.TaskStateComplete:
		return false
	case p.MaxAttempts != nil && *p.MaxAttempts > 0:
		return time.Since(t.Status.Timestamp) <= restartTimeout
	}
	return true
}

// restartTimeout is how long after the end of a task its replacement may appear. The replacement appears at once,
// even if the restart policy has a delay; so if there is none after this time, all attempts are used up.
const restartTimeout = 5 * time.Second
