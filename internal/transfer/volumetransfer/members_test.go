package volumetransfer

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// createStore creates the members m1, m2 and m3 on these nodes.
func (w *world) createStore(nodes ...string) {
	for i, name := range []string{"m1", "m2", "m3"} {
		w.do(func() { w.machines[nodes[i]].volumes[name] = 0 })
		time.Sleep(time.Second)
		w.create(name, []string{name}, func(s *cluster.Service) {
			c := s.Spec.TaskTemplate.ContainerSpec
			s.Spec.Labels, c.Image, c.Mounts[0].Target = map[string]string{cluster.LabelStack: "app"}, "store", "/data"
		})
		w.expectOn(name, nodes[i])
	}
	time.Sleep(10 * time.Second)
}

func TestMembersMoveOneAtATime(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		inWorld(t, []string{"data"}, func(w *world) {
			w.createStore("b", "b", "c")
			response, err := w.leader().MoveAll(w.t.Context(), "b", false)
			if err != nil || !strings.Contains(strings.Join(response.Notes, ""), "one at a time: m1, m2") {
				w.t.Fatal(response, err)
			}
			w.await("the end of the moves", time.Minute, func() bool {
				if w.runsOn("m1")+w.runsOn("m2") == "" {
					w.t.Fatal("two members are down")
				}
				for task := range w.Snapshot().Tasks() {
					if crashes && task.Replaces != "" && task.Status.State == swarm.TaskStateRunning {
						w.do(func() { delete(w.machines[task.NodeID].containers, task.ID) })
					}
				}
				return len(groups(w.Snapshot())) == 0
			})
			if stays := strings.Contains(w.runsOn("m1")+w.runsOn("m2"), "b"); stays != crashes {
				w.t.Errorf("the first member crashes: %t; the second stays: %t", crashes, stays)
			}
		})
	}
}

func TestMembersAreDrainedApart(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createStore("b", "c", "c")
		for _, name := range []string{"x", "y", "z"} {
			w.create(name, []string{name}, on("node.id==a"))
			w.expectOn(name, "a")
		}
		w.succeed(w.leader().MoveAll(w.t.Context(), "b", false))
		w.expectOn("m1", "a")
	})
}

func TestMembersMoveOnlyIfOneStaysUp(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		label := func(s *cluster.Service) { s.Spec.Labels = map[string]string{cluster.LabelStore: "pair"} }
		w.do(func() { w.machines["b"].volumes["primary"] = 0 })
		time.Sleep(time.Second)
		w.create("primary", []string{"primary"}, label)
		w.expectOn("primary", "b")
		w.create("standby", nil, func(s *cluster.Service) { label(s); on("node.id==gone")(s) })
		if _, err := w.leader().MoveAll(w.t.Context(), "b", false); err != nil {
			w.t.Fatal(err)
		}
		w.await("the end of the move", 6*time.Minute, func() bool {
			if w.runsOn("primary") != "b" {
				w.t.Fatal("the last member was stopped")
			}
			return len(groups(w.Snapshot())) == 0
		})
		if why := w.Snapshot().Volume("primary").Ended[0].Error; !strings.Contains(why, "once standby works") {
			w.t.Error(why)
		}
	})
}

func TestMembersThatShareDataStopTogether(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() { w.machines["b"].volumes["config"] = 0 })
		time.Sleep(time.Second)
		for _, name := range []string{"m1", "m2"} {
			w.create(name, []string{"config"}, func(s *cluster.Service) {
				s.Spec.Labels = map[string]string{cluster.LabelStore: "pair"}
			})
			w.expectOn(name, "b")
		}
		response, err := w.leader().MoveAll(w.t.Context(), "b", true)
		notes := strings.Join(response.Notes, "")
		if err != nil || !strings.Contains(notes, "share data: m1, m2") || strings.Contains(notes, "one at a time") {
			w.t.Fatal(notes, err)
		}
	})
}
