package dockercli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/volume"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file adds the flags of "node update" that help with draining a node for maintenance.

// drains reports whether "node update" has --availability drain.
func drains(cmd *cobra.Command) bool {
	return strings.EqualFold(cmd.Flags().Lookup("availability").Value.String(), string(swarm.NodeAvailabilityDrain))
}

// addDrainWait adds --wait to "node update".
func addDrainWait(rc *recordingCLI, update *cobra.Command) {
	const usage = "With --availability drain: wait until the node's tasks have stopped and their " +
		"replacements are running"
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
		if err = waitForDrain(ctx, rc, node.ID, args[0], tasks); errors.Is(err, converge.ErrStranded) {
			return err
		}
		if err != nil && errors.Is(context.Cause(ctx), context.Canceled) { // the error will not be printed
			fmt.Fprintf(rc.Err(), "Stopped waiting. The drain continues; to end it, run 'miniswarm node update "+
				"--availability active %s'. Replicas that have moved do not move back.\n", args[0])
		}
		return timeout.Advise(ctx, err,
			"Node %[1]s was updated, but tasks may still run on it; 'miniswarm node ps %[1]s' shows them.", args[0])
	}
}

// waitForDrain waits until the tasks that a node had run elsewhere and have ended there. It returns at once if the
// node is not drained. It fails if replicas cannot run because the node has their volumes.
func waitForDrain(ctx context.Context, rc *recordingCLI, node, name string, tasks []swarm.Task) error {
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
	w := rc.Waiter()
	w.Stopped = func(ctx context.Context) ([]swarm.Task, error) { return tasklist.Get(ctx, rec, "node", node) }
	var errs, stranded []error
	for _, service := range slices.Sorted(maps.Keys(slots)) {
		if err := w.Replacements(ctx, node, service, slots[service]); errors.Is(err, converge.ErrStranded) {
			stranded = append(stranded, err)
		} else if errs = append(errs, err); ctx.Err() != nil {
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	err = converge.Poll(ctx, func() (bool, error) {
		w.ShowStops(ctx)
		n, _, err := rec.NodeInspectWithRaw(ctx, node)
		if err != nil || n.Status.State == swarm.NodeStateDown { // such a node does not report that its tasks end
			return true, err
		}
		return allEnded(ctx, rec, "node", node)
	})
	if err != nil {
		return err
	}
	w.AwaitStops(ctx, false) // for the warnings about the last ones
	// The leader also knows the replicas that were stranded before this command.
	response, _ := daemonclient.NodeWarnings(ctx, rec, api.PlannedNode{ID: node, Spec: &n.Spec})
	if len(response.Warnings) == 0 {
		return errors.Join(stranded...)
	}
	return fmt.Errorf("node %s is drained, but %w:\n%s", n.Description.Hostname, converge.ErrStranded,
		strings.Join(response.Warnings, "\n"))
}

const flagMoveVolumes = "move-volumes"

// addMoveVolumes adds --move-volumes to "node update". The node is drained after the moves, so its replicas run
// during the first pass, and run on if a move fails or is impossible.
func addMoveVolumes(rc *recordingCLI, update *cobra.Command) {
	const usage = "With --availability drain: first move the volumes that services use, and their replicas, to other nodes"
	moves := update.Flags().Bool(flagMoveVolumes, false, usage)
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if !*moves {
			return run(cmd, args)
		}
		if !drains(cmd) {
			return errors.New("--move-volumes needs --availability drain; to move one volume, use 'miniswarm volume move'")
		}
		ctx := cmd.Context()
		node, _, err := rc.recorder().NodeInspectWithRaw(ctx, args[0])
		if err != nil {
			return err
		}
		dryRun, _ := cmd.Flags().GetBool(flagDryRun)
		err = volume.MoveAll(ctx, rc, args[0], dryRun)
		if err == nil {
			// A dry run moves nothing, so only its plan of the drain finds what would stay.
			if err = run(cmd, args); err == nil || !dryRun {
				return err
			}
		}
		if node.Spec.Availability == swarm.NodeAvailabilityDrain {
			return err
		}
		refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
		const anyway = "Fix the cause and repeat the command. To drain it anyway, leave out --move-volumes: replicas " +
			"whose data stays then stop until the node is active again."
		switch dataStays := refused && refusal.Status == http.StatusConflict; {
		case dataStays && dryRun:
			return advice.Add(err, "Dry run: nothing was changed. Node %s would not be drained.\n"+anyway, args[0])
		case dataStays:
			return advice.Add(err, "Node %s was not drained, so its other replicas were not stopped.\n"+anyway, args[0])
		case dryRun:
			return err
		}
		const again = "Node %s was not drained. It is safe to repeat the command."
		if errors.Is(context.Cause(ctx), context.Canceled) { // the error will not be printed
			fmt.Fprintf(rc.Err(), again+"\n", args[0])
		}
		return timeout.Advise(ctx, err, again, args[0])
	}
}
