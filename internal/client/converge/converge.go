package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command/service/progress"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file makes a command such as "service update" wait until one service has converged, that is, runs as specified.
// The leader decides the outcome. Docker's own progress display runs alongside, and this file adds what it leaves out,
// such as why a task has no node.

const (
	// pollInterval is the time between two requests for the state that a command waits for. Docker's display uses the
	// same.
	pollInterval = 200 * time.Millisecond
	// pendingGrace is how long a task may have no node before the reasons are shown.
	pendingGrace = time.Second
	// maxReasons limits how many nodes are named with their reasons.
	maxReasons = 10
)

var amounts = regexp.MustCompile(`[\d.]+ \w*B`)

// Service waits until a service has converged, and shows the progress. For tasks without a node it shows why
// no node can take them. It returns an error with the reasons if the service cannot run, or was rolled back.
func (w Waiter) Service(ctx context.Context, id string, quiet bool) error {
	if w.printIfScheduled(ctx, id, quiet) {
		return nil
	}
	monitor := &serviceMonitor{began: time.Now()}
	svc, err := w.waitUntilConverged(ctx, id, quiet, monitor)
	return w.conclude(ctx, id, quiet, monitor, svc, err)
}

// Undo is the error of a wait that Ctrl-C has ended. Its text says how to undo the change, which continues.
type Undo string

func (e Undo) Error() string { return string(e) }
func (e Undo) Unwrap() error { return context.Canceled }

// conclude explains the error of a wait, or prints the warnings for a service that has converged.
func (w Waiter) conclude(
	ctx context.Context, id string, quiet bool, monitor *serviceMonitor, svc swarm.Service, err error,
) error {
	switch {
	case errors.Is(err, ErrRemoved), errors.Is(err, ErrOverridden):
		return err
	case errors.Is(err, context.Canceled) && monitor.mayRollBack:
		return Undo("To cancel the update, run 'miniswarm service rollback " + w.ServiceName(id) + "'.")
	case errors.Is(err, ErrUnknown):
		return advice.Add(err, "The cluster accepted the change, so you need not repeat it; "+
			"'miniswarm service ps %s' shows the result.", w.ServiceName(id))
	case errors.Is(err, timeout.ErrExpired) && w.hasSucceeded(ctx, id): // the time went by for other services
	case err != nil:
		return monitor.explain(ctx, w, id, err)
	}
	if cause := monitor.lastFailure(); cause != "" && !quiet {
		fmt.Fprintln(w.Out, "last failure:", screen.Plain(cause))
	}
	if warning := joinLines(errorRateWarning(svc), stoppedHint(svc)); warning != "" {
		fmt.Fprintln(w.Err, warning)
	}
	w.printWarnings(id, w.nodeWarnings(ctx, id), quiet)
	return nil
}

// hasSucceeded checks a service once more after the timeout.
func (w Waiter) hasSucceeded(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	states, err := w.states(ctx, []string{id})
	return err == nil && states[id].result.State == outcome.Succeeded
}

// waitUntilConverged runs Docker's display while it waits for the leader's result.
func (w Waiter) waitUntilConverged(
	ctx context.Context, id string, quiet bool, monitor *serviceMonitor,
) (swarm.Service, error) {
	out := &progressPrinter{
		write: w.Out, errs: w.Err, printed: make(map[string]string), quiet: quiet, nodes: uniqueHostnames(ctx, w.Client),
	}
	var display sync.WaitGroup
	if !quiet && w.Out.IsTerminal() {
		messages, frames := io.Pipe()
		out.frames = frames
		display.Go(func() {
			DisplayProgress(messages, w.Terminal) // ends with the pipe
			_ = messages.Close()
		})
		defer display.Wait()
		defer frames.Close()
	}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	reader, writer := io.Pipe()
	displaying := make(chan struct{})
	watchers.Go(func() { out.copy(reader) })
	watchers.Go(func() {
		defer close(displaying)
		_ = progress.ServiceProgress(ctx, w.Client, id, writer) // it ends by its own rules, and at any failed request
	})
	return w.watchTasks(ctx, id, out, monitor, displaying)
}

// watchTasks shows what a service waits for, until it has failed, or has succeeded and displaying is closed.
func (w Waiter) watchTasks(
	ctx context.Context, id string, out *progressPrinter, monitor *serviceMonitor, displaying <-chan struct{},
) (swarm.Service, error) {
	cl := w.Client
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var shown map[string]string // the reasons on the screen by node, without their amounts, which change all the time
	for {
		select {
		case <-ctx.Done():
			return swarm.Service{}, context.Cause(ctx)
		case <-displaying:
			displaying = nil
		case <-tick.C:
		}
		// After a slow poll a tick is always due, and the select above sees the display's end only by chance.
		select {
		case <-displaying:
			displaying = nil
		default:
		}
		states, err := AskLeader(ctx, out.notice, func() (map[string]state, error) { return w.states(ctx, []string{id}) })
		s, exists := states[id]
		svc, current := s.service, outcome.NewestBySlot(s.tasks)
		monitor.recordFailures(svc, s.tasks)
		switch overridden := w.checkCount(svc); {
		case err != nil:
			return svc, err
		case !exists:
			return svc, errRemoved(w.ServiceName(id))
		case s.result.State == outcome.Failed:
			return svc, s.result.Err()
		case overridden != nil:
			return svc, overridden
		case s.result.State != outcome.Succeeded:
			monitor.mayRollBack = !w.Rollback && svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStateUpdating
			w.pollStops(ctx, out.notice)
			if !out.quiet {
				out.print(out.write, joinLines(w.stopLines(), monitor.explainLongWait(ctx, &w, s)))
			}
		case len(current) > 0 && !slices.ContainsFunc(current, mayStillRun): // Docker's display would wait forever
			out.message(message{ID: "verify", Status: "Service " + w.ServiceName(id) + ": all tasks are complete"})
			return svc, nil
		case svc.JobStatus == nil && s.result.Counts.Complete > 0: // Docker's display would wait here too
			out.message(message{ID: "verify", Status: "Service " + w.ServiceName(id) + ": tasks have exited with code 0"})
			return svc, nil
		case displaying == nil:
			return svc, nil
		}
		// Docker's display cuts these reasons short, or leaves them out.
		if text := cmp.Or(outcome.Waits(svc, current), awaitedExit(svc, current, s.result)); text != "" {
			out.message(message{ID: svc.Spec.Name, Status: text})
		}
		if len(current) == 0 && time.Since(monitor.began) > pendingGrace {
			for _, r := range globalServiceReasons(ctx, cl, svc) {
				out.message(r)
			}
		}
		now := make(map[string]string)
		status := "no longer holds up the service; 'miniswarm service ps " + svc.Spec.Name + "' shows where tasks went"
		if len(current) == 0 || slices.ContainsFunc(current, func(t swarm.Task) bool { return t.NodeID == "" }) {
			status = "checking again whether a task fits there"
		}
		if i := slices.IndexFunc(current, lacksNode); i >= 0 {
			if out.frames == nil { // a terminal has it in the task's row
				out.line(message{ID: "pending", Status: current[i].Status.Err})
			}
			for _, r := range pendingReasons(ctx, cl, current[i].ID) {
				if now[r.ID] = amounts.ReplaceAllString(r.Status, ""); now[r.ID] != shown[r.ID] {
					out.message(r)
				}
			}
		}
		for node := range shown {
			if _, stays := now[node]; !stays {
				out.message(message{ID: node, Status: status})
			}
		}
		shown = now
	}
}

// isRollingBack reports whether a failed update is being undone, with its replica count.
func isRollingBack(svc swarm.Service) bool {
	return svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStateRollbackStarted
}

// mayStillRun reports whether a task is incomplete, or part of a job, for which Docker's display knows the end.
func mayStillRun(t swarm.Task) bool {
	return t.Status.State != swarm.TaskStateComplete || t.JobIteration != nil
}

// lacksNode reports whether a task has waited for a node for some time.
func lacksNode(t swarm.Task) bool { return t.NodeID == "" && time.Since(t.CreatedAt) > pendingGrace }

// pendingReasons returns for each node why it cannot take a task.
func pendingReasons(ctx context.Context, cl client.APIClient, taskID string) []message {
	response, err := daemonclient.Read[api.FilterResults](ctx, cl, api.ExplainTask, nil, taskID)
	if err != nil {
		return nil
	}
	var out []message
	more := 0
	for _, row := range response.Now.Table {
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
	response, err := daemonclient.Read[explain.Service](ctx, cl, api.ExplainService, url.Values{"limit": {"0"}}, svc.ID)
	if err != nil {
		return nil
	}
	var out []message
	for i, n := range response.Without {
		if i == maxReasons {
			more := fmt.Sprintf("%d more cannot take a task; 'miniswarm service explain -v %s' shows why",
				len(response.Without)-i, svc.Spec.Name)
			return append(out, message{ID: "other nodes", Status: more})
		}
		out = append(out, message{ID: cmp.Or(n.Hostname, n.ID), Status: n.Lacks})
	}
	return out
}
