package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func redisMember(name string) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name = name, "shop_"+name
	s.Spec.Labels = map[string]string{cluster.LabelStack: "shop"}
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{}
	s.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: backID}}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "redis:8", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: name, Target: "/data"}},
	}
	return s
}

func TestTableHasAMembersAddressWhileItLasts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		agent := w.connect("n1")
		defer agent.close()
		expect := func(step, want string, changes ...cluster.Change) {
			w.commit(changes...)
			time.Sleep(time.Second)
			synctest.Wait()
			agent.locked(func() {
				if got := agent.mesh["redis1"].Networks[0].Member; got.Addr != want || want != "" && got.Repository != "redis" {
					w.t.Errorf("%s: the member is %+v, want the address %q", step, got, want)
				}
			})
		}
		create := func(id, addr string, desired swarm.TaskState) cluster.Change {
			task := &cluster.Task{}
			task.ID, task.ServiceID, task.Slot, task.NodeID = id, "redis1", 1, "n1"
			task.DesiredState, task.Status.State = desired, swarm.TaskStateAssigned
			task.NetworksAttachments = []swarm.NetworkAttachment{
				{Network: swarm.Network{ID: backID}, Addresses: []string{addr + "/24"}},
			}
			return cluster.CreateOf(task)
		}
		set := func(id string, desired, state swarm.TaskState) cluster.Change {
			task := *w.task(id)
			task.DesiredState, task.Status.State = desired, state
			return cluster.UpdateOf(&task)
		}
		order := func(order string) cluster.Change {
			s := *w.store.Snapshot().Service("redis1")
			s.Spec.UpdateConfig = &swarm.UpdateConfig{Order: order}
			return cluster.UpdateOf(&s)
		}
		const first, second = "10.0.1.5", "10.0.1.6"
		for _, name := range []string{"redis1", "redis2", "redis3"} {
			w.commit(cluster.CreateOf(redisMember(name)))
		}
		expect("deployed by docker", "", create("a", first, swarm.TaskStateRunning))
		expect("deployed by miniswarm", first, cluster.CreateOf(&cluster.Release{ID: "r1", Stack: "shop", Number: 1}))
		expect("two services", "", cluster.RemoveOf(w.store.Snapshot().Service("redis3")))
		expect("three services", first, cluster.CreateOf(redisMember("redis3")))
		expect("start-first", "", order(swarm.UpdateOrderStartFirst))
		expect("stop-first", first, order(swarm.UpdateOrderStopFirst))
		expect("a replacement waits", first, create("b", second, swarm.TaskStateReady))
		expect("it starts", second,
			set("a", swarm.TaskStateShutdown, swarm.TaskStateShutdown), set("b", swarm.TaskStateRunning, swarm.TaskStateReady))
		expect("it crashes", second, set("b", swarm.TaskStateShutdown, swarm.TaskStateFailed))
		expect("scaled to 0", "",
			set("a", swarm.TaskStateRemove, swarm.TaskStateShutdown), set("b", swarm.TaskStateRemove, swarm.TaskStateFailed))
	})
}

func TestStoresAreFoundAgainOnlyForANewSpec(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range []string{"redis1", "redis2", "redis3"} {
			w.commit(cluster.CreateOf(redisMember(name)))
		}
		m := newMeshTable(w.store.Snapshot())
		for _, newSpec := range []bool{false, true} {
			s := *w.store.Snapshot().Service("redis1")
			s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			if newSpec {
				s.SpecVersion.Index++
			}
			w.commit(cluster.UpdateOf(&s))
			m.changedServices[s.ID] = true
			m.readStores(w.store.Snapshot())
			if got := m.changedServices["redis2"]; got != newSpec {
				w.t.Errorf("another member is marked: %t, want %t", got, newSpec)
			}
		}
	})
}
