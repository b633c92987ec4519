package specs

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func webSpec(image string, replicas uint64) (spec swarm.ServiceSpec) {
	spec.Name, spec.Mode.Replicated = "web", &swarm.ReplicatedService{Replicas: &replicas}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
	spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	return spec
}

// secondVersion returns a service that was updated from app:1 to app:2.
func secondVersion(state swarm.UpdateState) *cluster.Service {
	svc := &cluster.Service{SpecVersion: swarm.Version{Index: 2}, PreviousSpecVersion: swarm.Version{Index: 1}}
	svc.ID, svc.Spec, svc.PreviousSpec = "web", webSpec("app:2", 2), new(webSpec("app:1", 2))
	svc.UpdateStatus = &swarm.UpdateStatus{State: state}
	return svc
}

func TestRollbackAfterAnUpdateThatChangesNothing(t *testing.T) {
	same := webSpec("app:2", 2)
	platforms, labeled := same, same
	platforms.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{OS: "linux"}}}
	labeled.Labels = map[string]string{"a": "b"}
	for _, c := range []struct {
		name  string
		state swarm.UpdateState
		spec  swarm.ServiceSpec
		auth  string
		want  string
	}{
		{"the same", swarm.UpdateStateCompleted, same, "", "app:1"},
		{"a fresh registry token", swarm.UpdateStateCompleted, same, "token", "app:1"},
		{"the image's platforms", swarm.UpdateStateCompleted, platforms, "", "app:1"},
		{"defaults written out", swarm.UpdateStateCompleted, WithDefaults(same), "", "app:1"},
		{"a retry", swarm.UpdateStatePaused, same, "", "app:1"},
		{"scaled while paused", swarm.UpdateStatePaused, webSpec("app:2", 3), "", "app:1"},
		{"scaled", swarm.UpdateStateCompleted, webSpec("app:2", 3), "", "app:2"},
		{"a label", swarm.UpdateStateCompleted, labeled, "", "app:2"},
	} {
		svc := secondVersion(c.state)
		if err := Update(svc, c.spec, 3, Credentials{Auth: c.auth}); err != nil || svc.RegistryAuth != c.auth {
			t.Fatalf("%s: credentials %q, error %v", c.name, svc.RegistryAuth, err)
		}
		Redeploy(cluster.NewState().Snapshot(), svc, secondVersion(c.state), time.Now())
		if err := RollBack(svc); err != nil {
			t.Fatal(err)
		}
		if got := svc.Spec.TaskTemplate.ContainerSpec.Image; got != c.want {
			t.Errorf("%s: rolled back to %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRedeploy(t *testing.T) {
	const completed, paused, updating = swarm.UpdateStateCompleted, swarm.UpdateStatePaused, swarm.UpdateStateUpdating
	for _, c := range []struct {
		name       string
		task       swarm.TaskState
		replicas   uint64
		was, want  swarm.UpdateState
		newVersion bool
	}{
		{"a failed task runs again", swarm.TaskStateFailed, 2, completed, updating, true},
		{"a completed one does not", swarm.TaskStateComplete, 2, completed, "", true},
		{"nor does scaling run it", swarm.TaskStateFailed, 3, completed, "", true},
		{"scaling down keeps the pause", swarm.TaskStateFailed, 1, paused, paused, true},
		{"and so does scaling up", swarm.TaskStateFailed, 3, paused, paused, true},
		{"a running update goes on", swarm.TaskStateStarting, 2, updating, updating, false},
	} {
		old := secondVersion(c.was)
		task := &cluster.Task{SpecVersion: old.SpecVersion}
		task.ID, task.ServiceID, task.Slot, task.Spec = "task", old.ID, 1, old.Spec.TaskTemplate
		task.Status.State, task.DesiredState = c.task, swarm.TaskStateRunning
		state := cluster.NewState()
		changes := []cluster.Change{cluster.CreateOf(old), cluster.CreateOf(task)}
		if _, err := state.Apply(&cluster.Txn{Time: time.Now(), Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		svc := *old
		if err := Update(&svc, webSpec("app:2", c.replicas), 3, Credentials{}); err != nil {
			t.Fatal(err)
		}
		Redeploy(state.Snapshot(), &svc, old, time.Now())
		if got := updateState(&svc); got != c.want || (svc.SpecVersion != old.SpecVersion) != c.newVersion {
			t.Errorf("%s: the state is %q, want %q; version %d", c.name, got, c.want, svc.SpecVersion.Index)
		}
	}
}

func TestRollbackReturnsToTheLastVersionThatWorked(t *testing.T) {
	const failed, running = swarm.TaskStateFailed, swarm.TaskStateRunning
	for _, c := range []struct {
		name       string
		image      string // of the only task
		task       swarm.TaskState
		next, want string
	}{
		{"two bad versions", "app:2", failed, "app:3", "app:1"},
		{"the first version still serves", "app:1", running, "app:3", "app:1"},
		{"the second version has recovered", "app:2", running, "app:3", "app:2"},
		{"going back by hand is undone", "app:2", failed, "app:1", "app:2"},
	} {
		old := secondVersion(swarm.UpdateStatePaused)
		task := &cluster.Task{AppliedAt: time.Now().Add(-time.Hour)}
		task.ID, task.ServiceID, task.Slot, task.Spec = "task", old.ID, 1, webSpec(c.image, 2).TaskTemplate
		task.Status.State, task.DesiredState = c.task, running
		state := cluster.NewState()
		changes := []cluster.Change{cluster.CreateOf(old), cluster.CreateOf(task)}
		if _, err := state.Apply(&cluster.Txn{Time: time.Now(), Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		svc := *old
		if err := Update(&svc, webSpec(c.next, 2), 3, Credentials{}); err != nil {
			t.Fatal(err)
		}
		Redeploy(state.Snapshot(), &svc, old, time.Now())
		if got := svc.PreviousSpec.TaskTemplate.ContainerSpec.Image; got != c.want {
			t.Errorf("%s: a rollback returns to %s, want %s", c.name, got, c.want)
		}
	}
}
