package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
)

// nodeListRecorder keeps the nodes that a command has listed.
type nodeListRecorder struct {
	client.APIClient
	nodes []swarm.Node
}

// NodeList implements client.APIClient.
func (c *nodeListRecorder) NodeList(ctx context.Context, opts swarm.NodeListOptions) (_ []swarm.Node, err error) {
	c.nodes, err = c.APIClient.NodeList(ctx, opts)
	return c.nodes, err
}

// explainAwaitedNodes makes "node ls" say below its table which nodes a recovery waits for.
func explainAwaitedNodes(rc *recordingCLI, list *cobra.Command) {
	run := list.RunE
	list.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("quiet") || cmd.Flags().Changed("format") {
			return run(cmd, args)
		}
		listed := &nodeListRecorder{APIClient: rc.recorder().APIClient}
		rc.recorder().APIClient = listed
		err := run(cmd, args)
		PrintAwaited(rc.Err(), listed.nodes)
		return err
	}
}

// PrintAwaited names the nodes that a recovery waits for. Their state is unknown, and their status says what to do.
func PrintAwaited(w io.Writer, nodes []swarm.Node) {
	names := map[string][]string{} // by message
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateUnknown && n.Status.Message != "" {
			names[n.Status.Message] = append(names[n.Status.Message], cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	for _, message := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[message])
		fmt.Fprintf(w, "\n%s: %s.\n", screen.Plain(strings.Join(names[message], ", ")), screen.Plain(message))
	}
}
