package dockercli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/volume"
)

const flagMoveVolumes = "move-volumes"

// addMoveVolumes adds --move-volumes to "node update". The node is drained after the moves, so its replicas run
// during the first pass, and run on if a move fails.
func addMoveVolumes(rc *recordingCLI, update *cobra.Command) {
	const usage = "With --availability drain: first move the volumes that services use, and their replicas, to other nodes"
	moves := update.Flags().Bool(flagMoveVolumes, false, usage)
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if !*moves {
			return run(cmd, args)
		}
		availability := cmd.Flags().Lookup("availability").Value.String()
		if !strings.EqualFold(availability, string(swarm.NodeAvailabilityDrain)) {
			return errors.New("--move-volumes needs --availability drain; to move one volume, use 'miniswarm volume move'")
		}
		ctx := cmd.Context()
		node, _, err := rc.recorder().NodeInspectWithRaw(ctx, args[0])
		if err != nil {
			return err
		}
		dryRun, _ := cmd.Flags().GetBool(flagDryRun)
		if err := volume.MoveAll(ctx, rc, args[0], dryRun); err != nil {
			if dryRun || node.Spec.Availability == swarm.NodeAvailabilityDrain {
				return err
			}
			const again = "Node %s was not drained. It is safe to repeat the command."
			if errors.Is(context.Cause(ctx), context.Canceled) { // the error will not be printed
				fmt.Fprintf(rc.Err(), again+"\n", args[0])
			}
			return timeout.Advise(ctx, err, again, args[0])
		}
		return run(cmd, args)
	}
}
