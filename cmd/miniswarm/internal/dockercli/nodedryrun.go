package dockercli

import (
	"context"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"
)

// plannedNode is a node with its new spec. Without one, the node would be removed.
type plannedNode struct {
	ID    string
	Spec  *swarm.NodeSpec `json:",omitempty"`
	Force bool            `json:",omitempty"`
}

// nodePlanner collects changes of nodes instead of making them.
type nodePlanner struct {
	client.APIClient
	nodes []plannedNode
}

func (p *nodePlanner) NodeUpdate(_ context.Context, id string, _ swarm.Version, spec swarm.NodeSpec) error {
	p.nodes = append(p.nodes, plannedNode{ID: id, Spec: &spec})
	return nil
}

func (p *nodePlanner) NodeRemove(_ context.Context, id string, opts swarm.NodeRemoveOptions) error {
	p.nodes = append(p.nodes, plannedNode{ID: id, Force: opts.Force})
	return nil
}

// addNodeDryRun adds --dry-run to a command that changes nodes.
func addNodeDryRun(rc *recordingCLI, cmd *cobra.Command) {
	addDryRunFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !rc.StartDryRun(cmd) {
			return run(cmd, args)
		}
		_ = cmd.Flags().Set(flagWait, "false") // not every command has the flag
		planner := &nodePlanner{APIClient: rc.recorder().APIClient}
		rc.recorder().APIClient = planner
		if err := run(cmd, args); err != nil {
			return err
		}
		rc.out = nil
		return printDryRun(cmd.Context(), rc, "/miniswarm/plan/nodes", struct{ Nodes []plannedNode }{planner.nodes})
	}
}
