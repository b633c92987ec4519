package dockercli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"
)

// addDrainWait adds --wait to "node update".
func addDrainWait(rc *recordingCLI, update *cobra.Command) {
	const usage = "With --availability drain: wait until the node's tasks have stopped and their replacements run"
	waits := update.Flags().Bool(flagWait, false, usage)
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if !*waits {
			return run(cmd, args)
		}
		ctx, rec := cmd.Context(), rc.recorder()
		node, _, err := rec.NodeInspectWithRaw(ctx, args[0])
		if err != nil {
			return err
		}
		// After the update, the node's tasks cannot be told from those that ended earlier.
		tasks, err := rec.TaskList(ctx, swarm.TaskListOptions{Filters: filterOf("node", node.ID)})
		if err != nil {
			return adviseDoctor(fmt.Errorf("node %s was not changed: cannot list its tasks: %w",
				args[0], failedRead(err)))
		}
		if err := run(cmd, args); err != nil {
			return err
		}
		return adviseAfterWait(ctx, waitForDrain(ctx, rec, node.ID, tasks),
			"Node %[1]s was updated, but tasks may still run on it; 'miniswarm node ps %[1]s' shows them.", args[0])
	}
}

// waitForDrain waits until the tasks that a node had run elsewhere and have ended there. It returns at once if the
// node is not drained.
func waitForDrain(ctx context.Context, rec *recordingClient, node string, tasks []swarm.Task) error {
	n, _, err := rec.NodeInspectWithRaw(ctx, node)
	if err != nil || n.Spec.Availability != swarm.NodeAvailabilityDrain {
		return err
	}
	slots := make(map[string][]int) // by service
	for _, t := range tasks {
		if !hasEnded(t.Status.State) && (t.Slot != 0 || t.JobIteration != nil) { // global services do not move
			slots[t.ServiceID] = append(slots[t.ServiceID], t.Slot)
		}
	}
	var errs []error
	for _, service := range slices.Sorted(maps.Keys(slots)) {
		if errs = append(errs, waitForReplacements(ctx, rec, node, service, slots[service])); ctx.Err() != nil {
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		n, _, err := rec.NodeInspectWithRaw(ctx, node)
		if err != nil || n.Status.State == swarm.NodeStateDown { // such a node does not report that its tasks end
			return true, err
		}
		return allEnded(ctx, rec, "node", node)
	})
}

// waitForReplacements waits until some slots of a service run on other nodes, or are not to run any more.
func waitForReplacements(ctx context.Context, rec *recordingClient, node, service string, slots []int) error {
	monitor := newServiceMonitor(ctx)
	err := poll(ctx, func() (bool, error) {
		svc, _, err := rec.ServiceInspectWithRaw(ctx, service, swarm.ServiceInspectOptions{})
		if err != nil {
			return false, err
		}
		tasks, err := rec.TaskList(ctx, swarm.TaskListOptions{Filters: filterOf("service", service)})
		if err != nil {
			return false, err
		}
		tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !slices.Contains(slots, t.Slot) })
		moving := func(t swarm.Task) bool {
			if strings.HasPrefix(t.Status.Err, "waits for node ") {
				return false // the replica stays with its volume
			}
			wanted := t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove
			arrived := t.Status.State == swarm.TaskStateRunning && t.NodeID != node
			return hasFailed(t) && t.JobIteration == nil || wanted && !arrived && !hasEnded(t.Status.State)
		}
		if !slices.ContainsFunc(newestBySlot(tasks), moving) {
			return true, nil
		}
		return false, monitor.check(ctx, rec, svc, tasks)
	})
	if cerrdefs.IsNotFound(err) {
		return nil // the service was removed meanwhile
	}
	return monitor.explain(ctx, rec, service, err)
}
