package ui

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestReplicasThatHaveEnded(t *testing.T) {
	for state, want := range map[swarm.TaskState]serviceView{
		swarm.TaskStateComplete: {Wanted: 1, Running: 1, Done: 1, Updated: 1},
		swarm.TaskStateFailed: {
			Wanted: 1, Problem: "migrate.1 is no longer restarted: task failed; not restarted: restart condition is none",
		},
	} {
		svc, task := &cluster.Service{}, &cluster.Task{}
		svc.ID, svc.Spec.Name = "id", "migrate"
		svc.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		task.ID, task.ServiceID, task.Slot, task.Spec = "task", svc.ID, 1, svc.Spec.TaskTemplate
		task.ServiceAnnotations, task.DesiredState, task.Status.State = svc.Spec.Annotations, swarm.TaskStateShutdown, state
		store, changes := cluster.NewState(), []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(task)}
		if _, err := store.Apply(&cluster.Txn{Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		var got serviceView
		got.addEnded(store.Snapshot(), svc)
		expectEqual(t, string(state), got, want)
	}
}

func TestCanaryIsAProblemOnlyIfItFails(t *testing.T) {
	for stored, want := range map[swarm.UpdateState][3]string{
		swarm.UpdateStateUpdating:  {"updating", "", "stored"},
		swarm.UpdateStateCompleted: {"canary", "", "update paused: a canary of 1 of 2 replicas has the new version"},
		swarm.UpdateStatePaused:    {"paused", "stored", "stored"},
	} {
		state, n, svc := cluster.NewState(), &cluster.Node{}, &cluster.Service{CanarySlots: []int{1}}
		n.ID, n.Status.State = "n1", swarm.NodeStateReady
		svc.ID, svc.Spec.Mode.Replicated = "s1", &swarm.ReplicatedService{Replicas: new(uint64(2))}
		svc.PreviousSpec, svc.UpdateStatus = new(svc.Spec), &swarm.UpdateStatus{State: stored, Message: "stored"}
		svc.SpecVersion.Index, svc.Spec.TaskTemplate.ForceUpdate = 5, 1
		state.Restore(n)
		state.Restore(svc)
		for slot, id := range map[int]string{1: "t1", 2: "t2"} {
			task := &cluster.Task{SpecVersion: svc.ForSlot(slot).SpecVersion}
			task.ID, task.ServiceID, task.NodeID, task.Slot = id, svc.ID, n.ID, slot
			task.Spec = svc.ForSlot(slot).Spec.TaskTemplate
			task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
			state.Restore(task)
		}
		m := &moment{source: &source{colors: map[string]int{}}, snap: state.Snapshot()}
		d := m.serviceDetails(svc.ID).(serviceDetails)
		expectEqual(t, string(stored), [3]string{d.Service.Update, d.Service.Problem, d.UpdateMessage}, want)
		expectEqual(t, "versions", d.Tasks[0].Version+", "+d.Tasks[1].Version, "v5 (new), v0 (old)")
	}
}

func TestWaitingIsSaidOnce(t *testing.T) {
	expectEqual(t, "volume", waitText("db.1", "waits for node vm3"), "db.1 waits for node vm3")
	expectEqual(t, "others", waitText("db.1", "no suitable node"), "db.1 waits: no suitable node")
}
