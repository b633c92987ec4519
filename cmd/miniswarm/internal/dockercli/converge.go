package dockercli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command/service/progress"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/daemonclient"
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

// waitForConvergence makes a command that writes services wait until they run, and show what they wait for. It also
// adds --dry-run.
func waitForConvergence(rc *recordingCLI, cmd *cobra.Command) {
	addDryRunFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		detach, err := cmd.Flags().GetBool("detach")
		if err != nil {
			return err
		}
		quiet, err := cmd.Flags().GetBool("quiet")
		quiet = err == nil && quiet // "service scale" has no such flag
		if err := cmd.Flags().Set("detach", "true"); err != nil {
			return err
		}
		rollback, _ := cmd.Flags().GetBool("rollback") // only "service update" has the flag
		rc.rollback = rollback || cmd.Name() == "rollback"
		rec := rc.recorder()
		if startDryRun(rc, cmd) {
			if err := run(cmd, args); err != nil {
				return err
			}
			return printPlan(cmd.Context(), rc)
		}
		errs := []error{run(cmd, args)}
		if detach {
			return errs[0]
		}
		for _, id := range rec.written {
			if err := waitForService(cmd.Context(), rc, id, quiet); err != nil {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
}

// waitForService waits until a service has converged, and shows the progress. For tasks without a node it shows why
// no node can take them. It returns an error with the reasons if the service cannot run, or was rolled back.
func waitForService(ctx context.Context, rc *recordingCLI, id string, quiet bool) error {
	if printIfScheduled(ctx, rc, id, quiet) {
		return nil
	}
	err := waitUntilConverged(ctx, rc, id, quiet)
	if err == nil {
		printNodeWarnings(ctx, rc, id)
	}
	return err
}

func waitUntilConverged(ctx context.Context, rc *recordingCLI, id string, quiet bool) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cl := rc.recorder().APIClient
	reader, writer := io.Pipe()
	out := &progressPrinter{
		write: rc.Out(), printed: make(map[string]string), quiet: quiet, nodes: uniqueHostnames(ctx, cl),
		complete: func(text string) string { return withTaskError(ctx, cl, text) },
	}
	var display sync.WaitGroup
	if !quiet && rc.Out().IsTerminal() {
		screen, frames := io.Pipe()
		out.frames = frames
		display.Go(func() {
			DisplayProgress(screen, rc.terminal) // ends with the pipe
			_ = screen.Close()
		})
		defer display.Wait()
		defer frames.Close()
	}
	var watchers sync.WaitGroup
	watchers.Go(func() { out.copy(reader) })
	monitor := newServiceMonitor(ctx)
	watchers.Go(func() { stop(watchTasks(ctx, rc.recorder(), id, out, monitor)) })
	err := explainPausedUpdate(ctx, cl, progress.ServiceProgress(ctx, cl, id, writer))
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if errors.Is(context.Cause(ctx), errAllComplete) {
		err = nil
		name := rc.recorder().serviceName(id)
		out.message(message{ID: "verify", Status: "Service " + name + ": all tasks are complete"})
	}
	stop(nil)
	watchers.Wait()
	return monitor.outcome(ctx, rc, id, err)
}

// errAllComplete ends the wait for tasks that are complete and do not restart. Docker's display would wait forever.
var errAllComplete = errors.New("all tasks are complete")

// watchTasks shows why tasks fail and why tasks have no node. It returns why the wait is over.
func watchTasks(
	ctx context.Context, rec *recordingClient, id string, out *progressPrinter, monitor *serviceMonitor,
) error {
	cl := rec.APIClient
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	began := time.Now()
	// A canceled request closes its connection, and over ssh the next service's wait would need a new login.
	requests, cancel := cancelLater(ctx, interruptGrace)
	defer cancel()
	var failures *taskFailures
	var shown map[string]bool // the nodes whose reasons are on the screen
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		svc, tasks, err := readService(requests, cl, id)
		if err != nil || ctx.Err() != nil {
			continue // Docker's display reports it
		}
		if failures == nil {
			failures = &taskFailures{service: svc.Spec.Name, since: svc.UpdatedAt}
		}
		failures.print(tasks, out)
		if err := monitor.check(ctx, rec, svc, tasks); err != nil {
			return err
		}
		current := newestBySlot(tasks)
		if len(current) > 0 && !slices.ContainsFunc(current, mayStillRun) {
			return errAllComplete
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

// slotOf returns the slot of a task, or its node if the service is global.
func slotOf(t swarm.Task) string {
	if t.Slot == 0 {
		return t.NodeID
	}
	return fmt.Sprint(t.Slot)
}

// newestBySlot returns the newest task of each slot, or of each node for global services.
func newestBySlot(tasks []swarm.Task) []swarm.Task {
	newest := make(map[string]swarm.Task)
	for _, t := range tasks {
		slot := slotOf(t)
		if old, ok := newest[slot]; !ok || old.CreatedAt.Before(t.CreatedAt) {
			newest[slot] = t
		}
	}
	out := make([]swarm.Task, 0, len(newest))
	for _, slot := range slices.Sorted(maps.Keys(newest)) {
		out = append(out, newest[slot])
	}
	return out
}

// pendingReasons returns for each node why it cannot take a task.
func pendingReasons(ctx context.Context, cl client.APIClient, taskID string) []message {
	body, err := daemonclient.Get(ctx, cl, "/miniswarm/tasks/"+url.PathEscape(taskID)+"/explain")
	if err != nil {
		return nil
	}
	var answer struct {
		Now struct {
			Table []struct {
				Hostname string `json:"hostname"`
				NodeID   string `json:"node_id"`
				Fits     bool   `json:"fits"`
				Filters  []struct {
					Passed bool   `json:"passed"`
					Detail string `json:"detail"`
				} `json:"filters"`
			} `json:"table"`
		}
	}
	if json.Unmarshal(body, &answer) != nil {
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
	body, err := daemonclient.Get(ctx, cl, "/miniswarm/services/"+url.PathEscape(svc.ID)+"/explain?limit=0")
	if err != nil {
		return nil
	}
	var answer struct {
		Without []struct{ ID, Hostname, Lacks string }
	}
	if json.Unmarshal(body, &answer) != nil {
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

// filterOf returns filters for pairs of keys and values.
func filterOf(pairs ...string) filters.Args {
	f := filters.NewArgs()
	for i := 0; i+1 < len(pairs); i += 2 {
		f.Add(pairs[i], pairs[i+1])
	}
	return f
}
