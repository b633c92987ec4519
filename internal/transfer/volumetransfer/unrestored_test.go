package volumetransfer

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestANewReplicaDoesNotGiveUpAnUnrestoredVolume(t *testing.T) {
	for entry, wantChanges := range map[cluster.OutdatedVolume]int{
		{Node: "old", MovedTo: "lost"}:                  1,
		{Node: "old", MovedTo: "old", Unrestored: true}: 0,
		{Node: "old", MovedTo: "old"}:                   0, // recorded by 0.5
	} {
		n, s, task := &cluster.Node{}, &cluster.Service{}, &cluster.Task{}
		n.ID, s.ID, task.ID = "new", "service", "task"
		n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(n.Description, 2), []cluster.NodeVolume{{Name: "data"}})
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "data"}}}
		task.NodeID, task.ServiceID, task.Slot = n.ID, s.ID, 1
		task.Spec, task.CreatedAt = s.Spec.TaskTemplate, time.Now()
		v := &cluster.Volume{Name: "data", Outdated: []cluster.OutdatedVolume{entry}}
		state := cluster.NewState()
		for _, o := range []cluster.Object{n, s, task, v} {
			state.Restore(o)
		}
		if changes := followGivenUp(state.Snapshot()); len(changes) != wantChanges {
			t.Errorf("%+v: %d changes, want %d", entry, len(changes), wantChanges)
		}
	}
}
