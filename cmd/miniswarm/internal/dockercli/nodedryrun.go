package dockercli

import (
	"context"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// nodePlanner collects changes of nodes instead of making them.
type nodePlanner struct {
	client.APIClient
	nodes       []api.PlannedNode
	moveVolumes bool
}

func (p *nodePlanner) NodeUpdate(_ context.Context, id string, _ swarm.Version, spec swarm.NodeSpec) error {
	p.nodes = append(p.nodes, api.PlannedNode{ID: id, Spec: &spec, MoveVolumes: p.moveVolumes})
	return nil
}

func (p *nodePlanner) NodeRemove(_ context.Context, id string, opts swarm.NodeRemoveOptions) error {
	p.nodes = append(p.nodes, api.PlannedNode{ID: id, Force: opts.Force})
	return nil
}

// addNodeDryRun adds --dry-run to a command that changes nodes. The real command prints the same warnings.
func addNodeDryRun(rc *recordingCLI, cmd *cobra.Command) {
	addDryRunFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !rc.StartDryRun(cmd) {
			waits, _ := cmd.Flags().GetBool(flagWait) // not every command has the flag
			rc.recorder().APIClient = nodeWarner{rc.recorder().APIClient, rc.Err(), waits}
			return run(cmd, args)
		}
		_ = cmd.Flags().Set(flagWait, "false")
		planner := &nodePlanner{APIClient: rc.recorder().APIClient}
		planner.moveVolumes, _ = cmd.Flags().GetBool(flagMoveVolumes) // nor this one
		rc.recorder().APIClient = planner
		if err := run(cmd, args); err != nil {
			return err
		}
		rc.out = nil
		plan, err := daemonclient.PlanNodes(cmd.Context(), planner, api.NodesRequest{Nodes: planner.nodes})
		return printDryRun(rc, plan, err)
	}
}
