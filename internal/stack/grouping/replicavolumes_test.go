package grouping

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestAServiceLeavesNoWrittenVolumeBehindForItsGroup(t *testing.T) {
	for _, c := range []struct {
		name    string
		level   cluster.FeatureLevel
		written []string
		target  string
		stays   bool
	}{
		{"written", cluster.CurrentFeatureLevel, []string{"/data"}, "b", true},
		{"on the group's node", cluster.CurrentFeatureLevel, []string{"/data"}, "a", false},
		{"unwritten", cluster.CurrentFeatureLevel, nil, "b", false},
		{"0.7 lists no writes", 6, nil, "b", true},
	} {
		state, n, task := cluster.NewState(), &cluster.Node{}, &cluster.Task{}
		n.ID, n.Description = "a", cluster.WithFeatureLevel(n.Description, c.level)
		task.ID, task.ServiceID, task.NodeID = "task", "db", n.ID
		task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		task.Spec.ContainerSpec = &swarm.ContainerSpec{}
		task.Labels = replicadata.WithPaths(nil, []string{"/data"}, c.written)
		state.Restore(n)
		state.Restore(task)
		if got := writtenVolume(state.Snapshot(), "db", c.target); (got != "") != c.stays {
			t.Errorf("%s: it would leave %q behind", c.name, got)
		}
	}
}
