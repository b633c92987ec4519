package dockercli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// pullNoticeDelay is how long a drain waits for images before it says so.
const pullNoticeDelay = 3 * time.Second

// addDrainImages refuses a drain that would stop a service's last replica although its next node cannot get the image.
// The orchestrator does not keep such a replica, because in Swarm a drain always ends.
func addDrainImages(rc *recordingCLI, update *cobra.Command) {
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if !drains(cmd) {
			return run(cmd, args)
		}
		ctx := cmd.Context()
		node, _, err := rc.recorder().NodeInspectWithRaw(ctx, args[0])
		if err != nil {
			return err
		}
		isVacated := node.Status.State == swarm.NodeStateDown || node.Spec.Availability == swarm.NodeAvailabilityDrain
		if isVacated {
			return run(cmd, args)
		}
		node.Spec.Availability = swarm.NodeAvailabilityDrain
		drained := api.PlannedNode{ID: node.ID, Spec: &node.Spec}
		drained.MoveVolumes, _ = cmd.Flags().GetBool(flagMoveVolumes)
		err = pullDrainImages(ctx, rc, drained)
		if err == nil {
			return run(cmd, args)
		}
		outcome := "Node %[1]s was not drained, and no replica was stopped."
		if dryRun, _ := cmd.Flags().GetBool(flagDryRun); dryRun {
			outcome = "Dry run: nothing was changed. Node %[1]s would not be drained."
		}
		return timeout.Advise(ctx, err, outcome+"\nTo drain it anyway, without moving volumes, run "+
			"'docker -H unix:///run/miniswarm.sock node update --availability drain %[1]s' on a manager.", args[0])
	}
}

func pullDrainImages(ctx context.Context, rc *recordingCLI, node api.PlannedNode) error {
	printed := make(chan struct{})
	notice := time.AfterFunc(pullNoticeDelay, func() {
		defer close(printed)
		fmt.Fprintln(rc.Err(), "Waiting for other nodes to pull the replicas' images before the drain begins.")
	})
	response, err := daemonclient.DrainImages(ctx, rc.recorder(), node)
	if !notice.Stop() {
		<-printed
	}
	refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
	if refused && refusal.Status < http.StatusInternalServerError {
		return nil // the drain itself will be refused, with better advice
	}
	if err != nil {
		return advice.Doctor(fmt.Errorf("cannot check the replicas' images: %w", advice.FailedRead(err)))
	}
	for _, warning := range response.Warnings {
		fmt.Fprintln(rc.Err(), "Warning:", warning)
	}
	if len(response.Missing) > 0 {
		return advice.Add(errors.New(strings.Join(response.Missing, "\n")), "To fix this, %s.", advice.ProvideImage)
	}
	return nil
}
