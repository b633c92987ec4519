package objects

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// After a failed attempt, start-first tells the old task to stop at the moment when the new one becomes steady.
func TestRolloutWaitsForTheOldVersion(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		desired, state swarm.TaskState // of the old task
		want           outcome.State
	}{
		{swarm.TaskStateRunning, swarm.TaskStateRunning, outcome.Progressing},
		{swarm.TaskStateShutdown, swarm.TaskStateRunning, outcome.Progressing},
		{swarm.TaskStateShutdown, swarm.TaskStateShutdown, outcome.Succeeded},
	} {
		svc := &cluster.Service{SpecVersion: swarm.Version{Index: 2}}
		svc.ID, svc.Spec.Name = "web", "web"
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web:2"}

		next := &cluster.Task{SpecVersion: swarm.Version{Index: 2}}
		next.ID, next.ServiceID, next.Slot, next.Spec = "next", svc.ID, 1, svc.Spec.TaskTemplate
		next.DesiredState, next.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		next.Status.Timestamp = now.Add(-outcome.Monitor(svc.Service))

		old := &cluster.Task{SpecVersion: swarm.Version{Index: 1}}
		old.ID, old.ServiceID, old.Slot = "old", svc.ID, 1
		old.Spec.ContainerSpec = &swarm.ContainerSpec{Image: "web:1"}
		old.DesiredState, old.Status.State = c.desired, c.state

		state := cluster.NewState()
		for i, txn := range []*cluster.Txn{
			{Time: next.Status.Timestamp, Changes: []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(next)}},
			{Time: now, Changes: []cluster.Change{cluster.CreateOf(old)}},
		} {
			if _, err := state.Apply(txn, uint64(i+1)); err != nil {
				t.Fatal(err)
			}
		}
		snap := state.Snapshot()
		got := outcome.Evaluate(Rollout(snap, snap.Service(svc.ID), outcome.Options{}, now))
		if got.State != c.want {
			t.Errorf("the old task is %s and should be %s: got %+v, want %s", c.state, c.desired, got, c.want)
		}
	}
}

// A worker may take minutes to stop, and the orchestrator needs a moment to start its successor.
func TestRolloutOutlastsASlowStop(t *testing.T) {
	began := time.Unix(1e9, 0)
	for _, c := range []struct {
		name, service string
		next, old     swarm.TaskState
		cause         cluster.Cause
	}{
		{"the old worker has just exited", "worker", swarm.TaskStateReady, swarm.TaskStateShutdown, ""},
		{"a removed worker has the volume", "removed", swarm.TaskStatePending, swarm.TaskStateRunning, cluster.CauseStopping},
	} {
		svc := &cluster.Service{SpecVersion: swarm.Version{Index: 2}}
		svc.ID, svc.Spec.Name = "worker", "worker"
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "worker:2"}

		next := &cluster.Task{SpecVersion: svc.SpecVersion}
		next.ID, next.ServiceID, next.Slot, next.Spec = "next", svc.ID, 1, svc.Spec.TaskTemplate
		next.DesiredState, next.Status.State = swarm.TaskStateReady, c.next

		old := &cluster.Task{Details: &cluster.StatusDetails{Cause: c.cause}}
		old.ID, old.ServiceID, old.Slot, old.Spec.ContainerSpec = "old", c.service, 1, &swarm.ContainerSpec{}
		old.DesiredState, old.Status.State = swarm.TaskStateRemove, c.old

		state, now, changed := cluster.NewState(), began.Add(100*time.Second), began
		if c.old == swarm.TaskStateShutdown {
			changed = now
		}
		for i, txn := range []*cluster.Txn{
			{Time: began, Changes: []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(next)}},
			{Time: changed, Changes: []cluster.Change{cluster.CreateOf(old)}},
		} {
			if _, err := state.Apply(txn, uint64(i+1)); err != nil {
				t.Fatal(err)
			}
		}
		snap := state.Snapshot()
		for at, want := range map[time.Time]outcome.State{now: outcome.Progressing, now.Add(time.Minute): outcome.Failed} {
			if got := outcome.Evaluate(Rollout(snap, snap.Service(svc.ID), outcome.Options{}, at)); got.State != want {
				t.Errorf("%s, after %s: got %+v, want %s", c.name, at.Sub(began), got, want)
			}
		}
	}
}
