package problems

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestOldVersionOnAPausedNode(t *testing.T) {
	for _, c := range []struct {
		availability swarm.NodeAvailability
		updates      uint64
		want         bool
	}{{"pause", 1, true}, {"pause", 0, false}, {"active", 1, false}} {
		n, s, task := &cluster.Node{}, &cluster.Service{}, &cluster.Task{}
		n.ID, n.Description.Hostname, n.Spec.Availability = "n", "vm2", c.availability
		s.ID, s.Spec.Name, s.Spec.Mode.Global = "s", "web", &swarm.GlobalService{}
		s.Spec.TaskTemplate.ForceUpdate = c.updates
		task.ID, task.ServiceID, task.NodeID = "t", "s", "n"
		task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		found := Services(snapshot(t, now, cluster.CreateOf(n), cluster.CreateOf(s), cluster.CreateOf(task)), now)
		if has(found, "services", Warning, "web still runs an old version on vm2") != c.want {
			t.Errorf("%+v: %+v", c, found)
		}
	}
}
