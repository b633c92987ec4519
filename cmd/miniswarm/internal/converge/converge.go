package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/cli/cli/command/service/progress"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
)

const (
	// pollInterval is the time between two requests for the state that a command waits for. Docker's display uses the
	// same.
	pollInterval = 200 * time.Millisecond
	// pendingGrace is how long a task may have no node before the reasons are shown.
	pendingGrace = time.Second
	// maxReasons limits how many nodes are named with their reasons.
	maxReasons = 10
)

// Service waits until a service has converged, and shows the progress. For tasks without a node it shows why
// no node can take them. It returns an error with the reasons if the service cannot run, or was rolled back.
func (w Waiter) Service(ctx context.Context, id string, quiet bool) error {
	if w.printIfScheduled(ctx, id, quiet) {
		return nil
	}
	err := w.waitUntilConverged(ctx, id, quiet)
	if err == nil {
		w.printWarnings(id, w.nodeWarnings(ctx, id), quiet)
	}
	return err
}

func (w Waiter) waitUntilConverged(ctx context.Context, id string, quiet bool) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cl := w.Client
	reader, writer := io.Pipe()
	out := &progressPrinter{
		write: w.Out, printed: make(map[string]string), quiet: quiet, nodes: uniqueHostnames(ctx, cl),
		complete: func(text string) string { return withTaskError(ctx, cl, text) },
	}
	var display sync.WaitGroup
	if !quiet && w.Out.IsTerminal() {
		screen, frames := io.Pipe()
		out.frames = frames
		display.Go(func() {
			DisplayProgress(screen, w.Terminal) // ends with the pipe
			_ = screen.Close()
		})
		defer display.Wait()
		defer frames.Close()
	}
	var watchers sync.WaitGroup
	watchers.Go(func() { out.copy(reader) })
	monitor := &serviceMonitor{}
	var displayed atomic.Bool
	watchers.Go(func() { stop(w.watchTasks(ctx, id, out, monitor, &displayed)) })
	// Docker's display ends by its own rules, so the wait goes on until the leader has a result.
	if err := progress.ServiceProgress(ctx, cl, id, writer); err != nil {
		stop(err)
	}
	displayed.Store(true)
	watchers.Wait()
	err := context.Cause(ctx)
	if errors.Is(err, errSucceeded) {
		return nil
	}
	return monitor.outcome(ctx, w, id, err)
}

// errSucceeded is the cause with which a successful wait ends.
var errSucceeded = errors.New("the rollout has succeeded")

// watchTasks shows why tasks fail and why tasks have no node. It returns why the wait is over. displayed is set when
// Docker's display has ended.
func (w Waiter) watchTasks(
	ctx context.Context, id string, out *progressPrinter, monitor *serviceMonitor, displayed *atomic.Bool,
) error {
	cl := w.Client
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	began := time.Now()
	// A canceled request closes its connection, and over ssh the next service's wait would need a new login.
	requests, cancel := WithGrace(ctx)
	defer cancel()
	var failures *taskFailures
	var shown map[string]bool // the nodes whose reasons are on the screen
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		svc, tasks, result, err := w.readResult(requests, id)
		if err != nil && displayed.Load() {
			return err
		}
		if err != nil || ctx.Err() != nil {
			continue // Docker's display reports it
		}
		if failures == nil {
			failures = &taskFailures{service: svc.Spec.Name, since: svc.UpdatedAt}
		}
		failures.print(tasks, out)
		monitor.noteFailures(svc, tasks)
		current := outcome.NewestBySlot(tasks)
		switch {
		case result.State == outcome.Failed:
			return result.Err()
		case result.State != outcome.Succeeded:
		case len(current) > 0 && !slices.ContainsFunc(current, mayStillRun): // Docker's display would wait forever
			out.message(message{ID: "verify", Status: "Service " + w.ServiceName(id) + ": all tasks are complete"})
			return errSucceeded
		case displayed.Load():
			if warning := errorRateWarning(svc); warning != "" {
				fmt.Fprintln(w.Err, warning)
			}
			return errSucceeded
		}
		if text := outcome.Waits(svc, current); text != "" { // Docker's display cuts that short, or leaves it out
			out.message(message{ID: svc.Spec.Name, Status: text})
		}
		if len(current) == 0 && time.Since(began) > pendingGrace {
			for _, r := range globalServiceReasons(ctx, cl, svc) {
				out.message(r)
			}
		}
		now := make(map[string]bool)
		status := "no longer holds up the service; 'miniswarm service ps " + svc.Spec.Name + "' shows where tasks went"
		if len(current) == 0 || slices.ContainsFunc(current, func(t swarm.Task) bool { return t.NodeID == "" }) {
			status = "checking again whether a task fits there"
		}
		if i := slices.IndexFunc(current, lacksNode); i >= 0 {
			for _, r := range pendingReasons(ctx, cl, current[i].ID) {
				now[r.ID] = true
				out.message(r)
			}
		}
		for node := range shown {
			if !now[node] {
				out.message(message{ID: node, Status: status})
			}
		}
		shown = now
	}
}

// mayStillRun reports whether a task is incomplete, or part of a job, for which Docker's display knows the end.
func mayStillRun(t swarm.Task) bool {
	return t.Status.State != swarm.TaskStateComplete || t.JobIteration != nil
}

// lacksNode reports whether a task has waited for a node for some time.
func lacksNode(t swarm.Task) bool { return t.NodeID == "" && time.Since(t.CreatedAt) > pendingGrace }

// pendingReasons returns for each node why it cannot take a task.
func pendingReasons(ctx context.Context, cl client.APIClient, taskID string) []message {
	answer, err := daemonclient.Read[api.Verdicts](ctx, cl, api.ExplainTask, nil, taskID)
	if err != nil {
		return nil
	}
	var out []message
	more := 0
	for _, row := range answer.Now.Table {
		if row.Fits {
			continue
		}
		if len(out) == maxReasons {
			more++
			continue
		}
		var reasons []string
		for _, f := range row.Filters {
			if !f.Passed {
				reasons = append(reasons, f.Detail)
			}
		}
		out = append(out, message{ID: cmp.Or(row.Hostname, row.NodeID), Status: strings.Join(reasons, "; ")})
	}
	if more > 0 {
		status := fmt.Sprintf("%d more cannot take the task; 'miniswarm task explain %.12s' shows why", more, taskID)
		out = append(out, message{ID: "other nodes", Status: status})
	}
	return out
}

// globalServiceReasons returns for each node why it has no task of a global service.
func globalServiceReasons(ctx context.Context, cl client.APIClient, svc swarm.Service) []message {
	answer, err := daemonclient.Read[explain.Service](ctx, cl, api.ExplainService, url.Values{"limit": {"0"}}, svc.ID)
	if err != nil {
		return nil
	}
	var out []message
	for i, n := range answer.Without {
		if i == maxReasons {
			more := fmt.Sprintf("%d more cannot take a task; 'miniswarm service explain -v %s' shows why",
				len(answer.Without)-i, svc.Spec.Name)
			return append(out, message{ID: "other nodes", Status: more})
		}
		out = append(out, message{ID: cmp.Or(n.Hostname, n.ID), Status: n.Lacks})
	}
	return out
}
