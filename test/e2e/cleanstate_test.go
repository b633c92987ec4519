package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// lastingState is what restore does not remove from a shared cluster, and what would change the next test's results.
type lastingState struct {
	Settings swarm.Spec
	Nodes    map[string]swarm.NodeSpec // by host name
	Images   []string                  // the names of those that the cluster keeps
}

func (c *testCluster) lastingState(ctx context.Context) (lastingState, error) {
	api := c.swarm(c.leader())
	cluster, clusterErr := api.SwarmInspect(ctx)
	nodes, nodesErr := api.NodeList(ctx, swarm.NodeListOptions{})
	images, imagesErr := c.Output(ctx, c.leader(), c.binary, "image", "ls", "--format", "{{.Name}}")
	cluster.Spec.CAConfig.ForceRotate = 0 // it only counts
	state := lastingState{Settings: cluster.Spec, Nodes: map[string]swarm.NodeSpec{}}
	for _, n := range nodes {
		state.Nodes[n.Description.Hostname] = n.Spec
	}
	for name := range strings.Lines(images) {
		if !strings.HasPrefix(name, "<") { // one without a name goes by itself
			state.Images = append(state.Images, name)
		}
	}
	return state, errors.Join(clusterErr, nodesErr, imagesErr)
}

// checkClean returns an error if a test has left a shared cluster other than it was made.
func (c *testCluster) checkClean(ctx context.Context) error {
	now, err := c.lastingState(ctx)
	if diff := cmp.Diff(c.clean, now, cmpopts.EquateEmpty()); err == nil && diff != "" {
		return fmt.Errorf("the test has left changes (- before, + after):\n%s", diff)
	}
	return err
}

// restoreLabels gives a shared cluster its first labels. A flag that sets the default leaves its label.
func (c *testCluster) restoreLabels(t *testing.T) {
	t.Helper()
	eventually(t, "the cluster has its first labels", stepTimeout, func() error {
		now, err := c.swarm(c.leader()).SwarmInspect(t.Context())
		if err != nil {
			return err
		}
		now.Spec.Labels = c.clean.Settings.Labels
		return c.swarm(c.leader()).SwarmUpdate(t.Context(), now.Version, now.Spec, swarm.UpdateFlags{})
	})
}
