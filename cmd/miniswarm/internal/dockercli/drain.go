package dockercli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/converge"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/advice"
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
		tasks, err := tasklist.Get(ctx, rec, "node", node.ID)
		if err != nil {
			return advice.Doctor(fmt.Errorf("node %s was not changed: cannot list its tasks: %w",
				args[0], advice.FailedRead(err)))
		}
		if err := run(cmd, args); err != nil {
			return err
		}
		return timeout.Advise(ctx, waitForDrain(ctx, rc, node.ID, tasks),
			"Node %[1]s was updated, but tasks may still run on it; 'miniswarm node ps %[1]s' shows them.", args[0])
	}
}

// waitForDrain waits until the tasks that a node had run elsewhere and have ended there. It returns at once if the
// node is not drained.
func waitForDrain(ctx context.Context, rc *recordingCLI, node string, tasks []swarm.Task) error {
	rec := rc.recorder()
	n, _, err := rec.NodeInspectWithRaw(ctx, node)
	if err != nil || n.Spec.Availability != swarm.NodeAvailabilityDrain {
		return err
	}
	slots := make(map[string][]int) // by service
	for _, t := range tasks {
		if !tasklist.HasEnded(t.Status.State) && (t.Slot != 0 || t.JobIteration != nil) { // global services do not move
			slots[t.ServiceID] = append(slots[t.ServiceID], t.Slot)
		}
	}
	var errs []error
	for _, service := range slices.Sorted(maps.Keys(slots)) {
		if errs = append(errs, rc.Waiter().Replacements(ctx, node, service, slots[service])); ctx.Err() != nil {
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return converge.Poll(ctx, func() (bool, error) {
		n, _, err := rec.NodeInspectWithRaw(ctx, node)
		if err != nil || n.Status.State == swarm.NodeStateDown { // such a node does not report that its tasks end
			return true, err
		}
		return allEnded(ctx, rec, "node", node)
	})
}
