package converge

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/service/errorrate"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

const (
	// reportTimeout limits the requests that explain a failure. They follow the command's own time limit.
	reportTimeout = 10 * time.Second
	// A report has the last reportLines of a container's output, each of at most reportColumns.
	reportLines   = 10
	reportColumns = 500
	reportBytes   = 4 << 20
)

// serviceMonitor collects what explains the failure of one service.
type serviceMonitor struct {
	// lastFailed is kept here because the task history may be too short to have it later.
	lastFailed *swarm.Task
}

// noteFailures takes the service's up-to-date tasks.
func (m *serviceMonitor) noteFailures(svc swarm.Service, tasks []swarm.Task) {
	for _, t := range tasks {
		if outcome.EndedEarly(t) && !outcome.IsObsolete(svc, t) && t.Version.Index >= svc.Version.Index &&
			(m.lastFailed == nil || t.Version.Index >= m.lastFailed.Version.Index) {
			m.lastFailed = &t
		}
	}
}

// outcome returns the result of a deployment whose wait has ended with err.
func (m *serviceMonitor) outcome(ctx context.Context, w Waiter, id string, err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	svc, _, result, readErr := w.readResult(ctx, id)
	if readErr != nil {
		if errors.Is(err, timeout.ErrExpired) {
			err = timeout.Explained{Err: err}
		}
		if cerrdefs.IsNotFound(readErr) {
			return fmt.Errorf("service %s was removed during the wait: %w",
				w.ServiceName(id), cmp.Or(err, readErr))
		}
		return advice.Add(advice.FailedRead(cmp.Or(err, readErr)),
			"The cluster accepted the change, so you need not repeat it; 'miniswarm service ps %s' shows the result.",
			w.ServiceName(id))
	}
	if errors.Is(err, timeout.ErrExpired) && result.State == outcome.Succeeded {
		return nil // the time went by while the command waited for other services
	}
	if result.Failure == outcome.ErrPaused { // Docker's display may have seen that first
		err = explainPausedUpdate(ctx, w.Client, result.Err())
	}
	return m.report(ctx, w, svc, err)
}

// explain returns the error of a wait for a service together with the reasons.
func (m *serviceMonitor) explain(ctx context.Context, w Waiter, id string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	err = cmp.Or(context.Cause(ctx), err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	svc, _, inspectErr := w.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	if inspectErr != nil {
		return err
	}
	return m.report(ctx, w, svc, err)
}

// report adds to err which task failed or waits and why, the end of its output, and what to do.
func (m *serviceMonitor) report(ctx context.Context, w Waiter, svc swarm.Service, err error) error {
	cl, name := w.Client, svc.Spec.Name
	var lines []string
	if outcome.IsUpdating(svc) {
		lines = append(lines, "Update: "+svc.UpdateStatus.Message)
	}
	tasks, _ := tasklist.Get(ctx, cl, "service", svc.ID) // err matters more
	t := m.taskToShow(svc, tasks)
	if t != nil {
		described := describeTask(ctx, cl, name, *t)
		if w.printed[described[0]] {
			described = described[1:]
			if cause := strings.TrimSpace(t.Status.Err); !strings.Contains(err.Error(), cause) {
				err = fmt.Errorf("%w; last error: %s", err, cause) // for those who read only the errors
			}
		}
		lines = append(lines, described...)
	} else if svc.Spec.Mode.Global != nil {
		lines = append(lines, reasonLines(globalServiceReasons(ctx, cl, svc))...)
	}
	continues := errors.Is(err, outcome.ErrKeepsFailing) || errors.Is(err, outcome.ErrBlocked) ||
		errors.Is(err, timeout.ErrExpired)
	switch failure, _ := errors.AsType[outcome.Failure](err); {
	case failure == outcome.ErrPaused, failure == outcome.ErrRolledBack:
		err = fmt.Errorf("service %s: %w", name, err)
	case failure != "", continues:
		err = fmt.Errorf("service %s is not ready: %w", name, err)
	}
	isPaused := svc.JobStatus == nil && svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStatePaused
	switch {
	case errors.Is(err, timeout.ErrExpired) && t != nil && statuscode.WaitsForVolume.In(t.Status.Err):
		lines = append(lines, "The replica starts as soon as that node can take it.")
	case errors.Is(err, timeout.ErrExpired):
		lines = append(lines, "The cluster keeps trying. Next time, use a longer --timeout.")
	case continues:
		lines = append(lines, "The cluster keeps trying. To wait longer next time, set --timeout.")
	case errors.Is(err, outcome.ErrNotReady) && t != nil && outcome.Unreachable(*t):
		lines = append(lines, "The replicas keep running. Correct the port or the program; if it only needs more time, "+
			"raise --update-ready-timeout, or the label miniswarm.update.ready-timeout.")
	case errorrate.Failed(&cluster.Service{Service: svc}) && !w.OfRelease:
		lines = append(lines, fmt.Sprintf("The new replicas still get requests. Go back with 'miniswarm service rollback "+
			"%s', or fix the cause and update again; --update-max-error-rate off accepts them.", name))
	case errorrate.Failed(&cluster.Service{Service: svc}):
		lines = append(lines, "The new replicas still get requests. Roll back, or fix the cause and deploy again.")
	case errors.Is(err, outcome.ErrNoDomainPort) && !w.OfRelease:
		lines = append(lines, fmt.Sprintf("Name the port with 'miniswarm service update --domain-add NAME:PORT %s'.", name))
	case isPaused && t != nil && statuscode.ReadyTimeout.In(t.Status.Err):
		lines = append(lines, fmt.Sprintf("Fix the cause and deploy again, or roll back. If the cause was outside the "+
			"service, 'miniswarm service update --force %s' tries this version anew. If the version is meant to "+
			"behave so, 'miniswarm service update --update-ready-timeout off %[1]s' accepts it.", name))
	case isPaused && !w.OfRelease: // a release ends with its own advice
		lines = append(lines,
			fmt.Sprintf("Fix the cause and update again, or go back with 'miniswarm service rollback %s'.", name))
	case errors.Is(err, outcome.ErrNoRestart):
		lines = append(lines,
			fmt.Sprintf("Fix the cause; 'miniswarm service update --force %s' then restarts all replicas.", name))
	}
	lines = append(lines, fmt.Sprintf("To see all tasks, run 'miniswarm service ps --no-trunc %s'.", name))
	return timeout.Explained{Err: fmt.Errorf("%w\n%s", err, strings.Join(lines, "\n"))}
}

// taskToShow returns the task that failed last during this deployment, or else one that is not running yet, or nil.
func (m *serviceMonitor) taskToShow(svc swarm.Service, tasks []swarm.Task) *swarm.Task {
	since := svc.UpdatedAt
	if u := svc.UpdateStatus; u != nil && u.StartedAt != nil {
		since = *u.StartedAt
	}
	failed := m.lastFailed
	var waiting *swarm.Task
	for _, t := range tasks {
		switch {
		case outcome.IsObsolete(svc, t):
		case outcome.NeedsDecision(t):
			return &t
		case outcome.EndedEarly(t):
			recent := svc.JobStatus != nil || !t.UpdatedAt.Before(since)
			if recent && (failed == nil || t.CreatedAt.After(failed.CreatedAt)) {
				failed = &t
			}
		case !tasklist.HasEnded(t.Status.State) && (t.Status.State != swarm.TaskStateRunning || outcome.InProgress(t)),
			outcome.Unreachable(t):
			waiting = cmp.Or(waiting, &t)
		}
	}
	return cmp.Or(failed, waiting)
}

// describeTask returns lines that say what became of a task.
func describeTask(ctx context.Context, cl client.APIClient, service string, t swarm.Task) []string {
	name := service
	if t.Slot != 0 {
		name = tasklist.Name(service, t)
	}
	if t.NodeID != "" {
		name += " on " + tasklist.Hostnames(ctx, cl)(t.NodeID)
	}
	var line string
	switch {
	case outcome.HasFailed(t):
		line = name + " failed: " + withTaskAdvice(service, t.Status.Err)
	case outcome.EndedEarly(t) && t.Spec.ContainerSpec != nil && t.Spec.ContainerSpec.Labels[compose.LabelStack] != "":
		line = name + " exited with code 0, and its restart policy starts it again" // see adviseInitStep
	case outcome.EndedEarly(t):
		line = name + " exited with code 0 " +
			"(if the program is meant to end, use the mode replicated-job or the restart condition on-failure)"
	case outcome.NeedsDecision(t):
		return []string{name + " is pending: " + t.Status.Err}
	case t.Status.State == swarm.TaskStatePending:
		line = name + " is pending: " + cmp.Or(t.Status.Err, t.Status.Message)
		return append([]string{line}, reasonLines(pendingReasons(ctx, cl, t.ID))...)
	default:
		line = strings.TrimSuffix(fmt.Sprintf("%s is still %s: %s", name, t.Status.State, t.Status.Err), ": ")
	}
	return append([]string{line}, lastOutput(ctx, cl, t)...)
}

func reasonLines(reasons []message) (lines []string) {
	for _, r := range reasons {
		lines = append(lines, "  "+r.ID+": "+r.Status)
	}
	return lines
}

// OutputPrefix begins the lines of an error that quote a container.
const OutputPrefix = "  | "

// lastOutput returns the last lines that a task's container wrote, with a heading. It returns nil if there are none.
func lastOutput(ctx context.Context, cl client.APIClient, t swarm.Task) []string {
	opts := container.LogsOptions{ShowStdout: true, ShowStderr: true, Tail: strconv.Itoa(reportLines)}
	logs, err := cl.TaskLogs(ctx, t.ID, opts)
	if err != nil {
		return nil
	}
	defer logs.Close()
	// After an error, the lines that arrived are still worth showing.
	var text bytes.Buffer
	if in := io.LimitReader(logs, reportBytes); t.Spec.ContainerSpec != nil && t.Spec.ContainerSpec.TTY {
		_, _ = io.Copy(&text, in)
	} else {
		_, _ = stdcopy.StdCopy(&text, &text, in)
	}
	if text.Len() == 0 {
		return nil
	}
	lines := []string{"Its last output:"}
	for line := range strings.Lines(text.String()) {
		lines = append(lines, fmt.Sprintf("%s%.*s", OutputPrefix, reportColumns, screen.WithoutControls(line)))
	}
	return lines
}
