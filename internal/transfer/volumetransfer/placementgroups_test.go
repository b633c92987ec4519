package volumetransfer

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// createGroup creates the members x and y, with a volume each, and proxy on node b.
func (w *world) createGroup(directories ...string) {
	g := volumeplace.Group{GroupID: volumeplace.GroupID{Name: "g"}, Node: "b", Directories: directories}
	for name, volumes := range map[string][]string{"x": {"x"}, "y": {"y"}, "proxy": nil} {
		w.create(name, volumes, func(s *cluster.Service) {
			s.Spec.Labels = map[string]string{cluster.LabelPlacementGroup: g.Label()}
		})
		w.expectOn(name, "b")
	}
}

func TestGroupMovesAsAWhole(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup()
		w.succeed(w.leader().Move(w.t.Context(), "x", request{Node: "c"}))
		for _, name := range []string{"x", "y", "proxy"} {
			w.expectOn(name, "c")
		}
	})
}

func TestPinnedGroupDoesNotMove(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup("/srv")
		_, err := w.leader().Move(w.t.Context(), "x", request{Node: "c"})
		if err == nil || !strings.Contains(err.Error(), "directory /srv") {
			w.t.Errorf("the move gives %v", err)
		}
	})
}

func TestAReplicaThatLacksItsFilesMovesWithThem(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		s := *w.Snapshot().ServiceNamed("db")
		s.Spec.Labels = map[string]string{cluster.LabelHostData: `[{"Volume":"data","Path":"/srv"}]`}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/srv"}},
		}
		task := newTask(&s, 1)
		task.NodeID = "b"
		for state, want := range map[swarm.TaskState]bool{swarm.TaskStatePreparing: true, swarm.TaskStateRunning: false} {
			if task.Status.State = state; lacksPathsOf(w.Snapshot(), &s, task, "a") != want {
				t.Errorf("a task that is %s elsewhere: want %t", state, want)
			}
		}
	})
}

func TestADrainLeavesProjectFilesThatOtherNodesHave(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.do(func() { w.mayLose = true })
		w.create("web", nil, func(s *cluster.Service) {
			s.Spec.Mode.Replicated.Replicas = new(uint64(3))
			s.Spec.Labels = map[string]string{cluster.LabelHostData: `[{"Volume":"html","Path":"/html","ReadOnly":true}]`}
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/html", ReadOnly: true}}
		})
		w.expectVolumes("current on a", "current on b", "current on c")
		response, err := w.leader().MoveAll(w.t.Context(), "b", true)
		if err != nil || len(response.Plans)+len(response.Notes) > 0 {
			w.t.Errorf("the drain gives %+v and the error %v", response, err)
		}
	})
}
