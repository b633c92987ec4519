package dispatcher

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func TestHostDataOfAServiceWithoutTasksFollowsItsMoves(t *testing.T) {
	inWorld(t, func(w *world) {
		s := &cluster.Service{}
		s.ID, s.Spec.Name = "files", "files"
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/srv/app"}},
		}
		group := volumeplace.Group{GroupID: volumeplace.GroupID{Name: "g"}, Node: "n1", Directories: []string{"/srv/app"}}
		s.Spec.Labels = map[string]string{
			cluster.LabelHostData: `[{"Volume":"app","Path":"/srv/app"}]`, cluster.LabelPlacementGroup: group.Label(),
		}
		sessions := map[string]*sentHostData{"n1": {}, "n2": {}}
		expectOn := func(want string) {
			snap := w.d.cfg.Store.Snapshot()
			for node, sent := range sessions {
				if got := sent.difference(snap, node); got == nil || (len(got) == 1) != (node == want) {
					t.Errorf("with the data on %s, %s is sent %#v", want, node, got)
				}
				if again := sent.difference(snap, node); again != nil {
					t.Errorf("%s is sent %v again", node, again)
				}
			}
		}
		w.commit(cluster.CreateOf(s))
		expectOn("n1")
		moved := []cluster.OutdatedVolume{{Node: "n1", MovedTo: "n2"}}
		w.commit(cluster.CreateOf(&cluster.Volume{Name: "app", Outdated: moved}))
		expectOn("n2")
	})
}
