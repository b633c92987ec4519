package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file builds the error that a command prints when a service does not converge: which task failed or is stuck and
// why, an excerpt of its output, and what to do next.

// reportTimeout limits the requests that explain a failure. They follow the command's own time limit.
const reportTimeout = 10 * time.Second

// serviceMonitor collects what explains the failure of one service.
type serviceMonitor struct {
	began          time.Time
	initStepAdvice string
	// awaitsExit is set if other services wait until this one has completed.
	awaitsExit bool
	// lastFailed is kept here because the task history may be too short to have it later.
	lastFailed *swarm.Task
	// explained is set once a long wait for one of its replicas has been explained.
	explained bool
	// mayRollBack is set while an update is under way.
	mayRollBack bool
}

// recordFailures takes the service's up-to-date tasks.
func (m *serviceMonitor) recordFailures(svc swarm.Service, tasks []swarm.Task) {
	for _, t := range tasks {
		if outcome.EndedEarly(t) && !outcome.IsObsolete(svc, t) && t.Version.Index >= svc.Version.Index &&
			(m.lastFailed == nil || t.Version.Index >= m.lastFailed.Version.Index) {
			m.lastFailed = &t
		}
	}
}

// lastFailure returns the error of the task that failed last, or "" if there is none or a long wait has shown one.
func (m *serviceMonitor) lastFailure() string {
	if m.lastFailed == nil || m.explained {
		return ""
	}
	return taskError(*m.lastFailed)
}

// explain adds to the error of a wait which task failed or waits and why, its output, and what to do. The first line
// has the cause, because the history of a stack keeps only that line.
func (m *serviceMonitor) explain(ctx context.Context, w Waiter, id string, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = cmp.Or(context.Cause(ctx), err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	svc, _, inspectErr := w.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	if inspectErr != nil {
		return timeout.Explained{Err: fmt.Errorf("service %s: %w", w.ServiceName(id), err)}
	}
	tasks, _ := tasklist.Get(ctx, w.Client, "service", id) // err matters more
	name, t := svc.Spec.Name, m.taskToShow(svc, tasks)

	headline := err.Error()
	switch failure, _ := errors.AsType[outcome.Failure](err); {
	case failure == outcome.ErrPaused, failure == outcome.ErrRolledBack:
		headline = "service " + name + ": " + headline
	case failure != "", errors.Is(err, timeout.ErrExpired):
		headline = "service " + name + " is not ready: " + headline
	}
	if cause := taskError(t); t.ID != "" && (cause == "" || !strings.Contains(headline, cause)) {
		headline = strings.Replace(headline, " "+statuscode.TaskFailed.Text(t.ID), "", 1)
		headline += strings.TrimSuffix("; "+describeTask(ctx, w.Client, svc, t)+": "+cause, ": ")
	}
	if before, after, found := strings.Cut(headline, members.Detected); found {
		headline = before + w.once(members.Detected) + after
	}

	lines := []string{headline}
	var output []string
	if outcome.IsUpdating(svc) && t.Status.Err == "" { // the update may say what it waits for
		lines = append(lines, "Status: "+svc.UpdateStatus.Message)
	}
	switch {
	case t.ID == "" && svc.Spec.Mode.Global != nil:
		lines = append(lines, reasonLines(globalServiceReasons(ctx, w.Client, svc))...)
	case t.ID == "", outcome.NeedsDecision(t):
	case t.Status.State == swarm.TaskStatePending:
		lines = append(lines, reasonLines(pendingReasons(ctx, w.Client, t.ID))...)
	default:
		output = taskOutput(ctx, w.Client, t)
	}
	if output != nil {
		lines = append(lines, "Its output:", joinLines(output...))
		lines = append(lines, "To see all output, run 'miniswarm service logs "+name+"'.")
	} else if isUntouched := statuscode.BlockingMember(headline) != ""; !isUntouched {
		lines = append(lines, "To see all tasks, run 'miniswarm service ps --no-trunc "+name+"'.")
	}
	if t.Status.Err != "" {
		lines = append(lines, w.once(w.downtimeHint(svc, tasks)))
	}
	lines = append(lines, w.downtimeWarnings(ctx, svc)...)
	lines = append(lines, w.once(m.taskHint(t)))
	for step := range strings.SplitSeq(w.nextStep(svc, t, err), "\n") {
		lines = append(lines, w.once(step))
	}
	lines = append(lines, stoppedHint(svc))
	return timeout.Explained{Err: report{text: joinLines(lines...), cause: err}}
}

// report is an error whose text replaces that of its cause.
type report struct {
	text  string
	cause error
}

func (r report) Error() string { return r.text }
func (r report) Unwrap() error { return r.cause }

// joinLines joins the lines that are not empty.
func joinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

// taskToShow returns the task that has failed the update, or else the one that failed last during this deployment, or
// else one that is not running yet, or else the zero task.
func (m *serviceMonitor) taskToShow(svc swarm.Service, tasks []swarm.Task) swarm.Task {
	update := statuscode.UpdateIn(svc.UpdateStatus)
	since := svc.UpdatedAt
	if u := svc.UpdateStatus; u != nil && u.StartedAt != nil {
		since = *u.StartedAt
	}
	failed := m.lastFailed
	var waiting *swarm.Task
	for _, t := range tasks {
		isCulprit := t.ID == update.FailedTask
		if isCulprit {
			t.Status.Err = cmp.Or(t.Status.Err, statuscode.TaskErrorIn(update.Why))
		}
		switch {
		case outcome.IsObsolete(svc, t):
		case outcome.NeedsDecision(t), isCulprit && (t.Status.Err != "" || outcome.EndedEarly(t)):
			return t
		case outcome.EndedEarly(t):
			recent := svc.JobStatus != nil || !t.UpdatedAt.Before(since)
			if recent && (failed == nil || t.CreatedAt.After(failed.CreatedAt)) {
				failed = &t
			}
		case !tasklist.HasEnded(t.Status.State) && (t.Status.State != swarm.TaskStateRunning || outcome.InProgress(t)),
			outcome.Unreachable(t), isRunning(t) && m.awaitsExit:
			waiting = cmp.Or(waiting, &t)
		}
	}
	return *cmp.Or(failed, waiting, &swarm.Task{})
}

// describeTask names a task and its state.
func describeTask(ctx context.Context, cl client.APIClient, svc swarm.Service, t swarm.Task) string {
	name := svc.Spec.Name
	if t.Slot != 0 {
		name = tasklist.Name(name, t)
	}
	if t.NodeID != "" {
		name += " on " + tasklist.Hostnames(ctx, cl)(t.NodeID)
	}
	switch {
	case outcome.HasFailed(t):
		return name + " failed"
	case exitedCleanly(t):
		return name + " exited with code 0"
	}
	return name + " is " + string(t.Status.State)
}

// taskError returns the error of a task.
//
// Stored by 0.5: exit code 0 is called non-zero if the task fails all the same.
func taskError(t swarm.Task) string {
	const cleanExit = "task: exit (0)"
	text := strings.Replace(strings.TrimSpace(t.Status.Err), statuscode.NonZeroExit.Text(0), cleanExit, 1)
	return strings.TrimPrefix(text, cleanExit+": ") // it was stopped, and the rest says why
}

// exitedCleanly reports whether a task has exited with 0, and its restart policy starts it again.
func exitedCleanly(t swarm.Task) bool { return outcome.EndedEarly(t) && !outcome.HasFailed(t) }

func reasonLines(reasons []message) (lines []string) {
	for _, r := range reasons {
		lines = append(lines, "  "+r.ID+": "+r.Status)
	}
	return lines
}
