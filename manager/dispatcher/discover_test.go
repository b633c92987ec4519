package dispatcher

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestADowngradedNodeGetsNoSocketForDiscovery(t *testing.T) {
	for level, mounts := range map[cluster.FeatureLevel]int{1: 1, 2: 1, 3: 2} {
		task, node := &cluster.Task{}, &cluster.Node{}
		node.ID, node.Description = "n1", cluster.WithFeatureLevel(swarm.NodeDescription{}, level)
		task.ID, task.NodeID, task.Status.State = "t1", "n1", swarm.TaskStateAssigned
		task.Spec.ContainerSpec = &swarm.ContainerSpec{
			Labels: map[string]string{cluster.LabelSocket: " Discover"},
			Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/var/run/docker.sock"}, {Type: mount.TypeTmpfs}},
		}
		state := cluster.NewState()
		state.Restore(task)
		state.Restore(node)
		sent := newSentAssignments().difference(state.Snapshot(), "n1", nil, nil).Tasks[0]
		if got := sent.Spec.ContainerSpec.Mounts; len(got) != mounts || len(task.Spec.ContainerSpec.Mounts) != 2 {
			t.Errorf("level %d gets the mounts %v", level, got)
		}
		if got := task.Feature(); got != cluster.FeatureDiscover {
			t.Errorf("the scheduler would give it to a node of level %d", got.Level)
		}
	}
}
