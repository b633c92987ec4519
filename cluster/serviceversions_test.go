package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestVersionsOfAService(t *testing.T) {
	template := func(env string) swarm.TaskSpec {
		return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "model:latest", Env: []string{env}}}
	}
	task := func(specVersion uint64, env string, edits ...func(*Task)) *Task {
		t := &Task{SpecVersion: swarm.Version{Index: specVersion}}
		t.ServiceID, t.NodeID, t.Spec = "api", "up", template(env)
		t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		for _, edit := range edits {
			edit(t)
		}
		return t
	}
	draining := func(t *Task) { t.DesiredState = swarm.TaskStateShutdown }
	ended := func(t *Task) { t.DesiredState, t.Status.State = swarm.TaskStateShutdown, swarm.TaskStateShutdown }
	lost := func(t *Task) { t.DesiredState, t.NodeID = swarm.TaskStateShutdown, "down" }
	pending := func(t *Task) { t.NodeID, t.Status.State = "", swarm.TaskStatePending }
	placed := func(t *Task) { t.Spec.Placement = &swarm.Placement{MaxReplicas: 2} }
	published := func(t *Task) {
		t.Endpoint = &swarm.Endpoint{Spec: swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}}
	}
	// The service has "b" at spec version 50. A version is shown with its running replicas and its tasks.
	for _, tt := range []struct {
		name  string
		state swarm.UpdateState
		tasks []*Task
		want  string
	}{
		{"no tasks", "", nil, ""},
		{"scaled", "", []*Task{task(20, "b"), task(50, "b")}, ""},
		{"placed elsewhere", "", []*Task{task(20, "b", placed), task(50, "b")}, ""},
		{"update is over", "", []*Task{task(0, "a", ended), task(50, "b")}, ""},
		{"old one is lost", "", []*Task{task(0, "a", lost), task(50, "b")}, ""},
		{"only old ones", "", []*Task{task(0, "a"), task(10, "a", placed)}, ""},
		{"other variable", "", []*Task{task(0, "a"), task(50, "b")}, "v50 (new) 1 [1]; v0 (old) 1 [0]"},
		{"other port", "", []*Task{task(0, "b", published), task(5, "b", published), task(50, "b")},
			"v50 (new) 1 [2]; v0 (old) 2 [0 1]"},
		{"old one drains", "", []*Task{task(0, "a", draining), task(50, "b")}, "v50 (new) 1 [1]; v0 (old) 1 [0]"},
		{"new one waits", "", []*Task{task(0, "a"), task(50, "b", pending)}, "v50 (new) 0 [1]; v0 (old) 1 [0]"},
		{"scaling keeps the names", swarm.UpdateStatePaused,
			[]*Task{task(10, "a"), task(0, "a", ended), task(50, "b"), task(30, "b")},
			"v30 (new) 2 [2 3]; v0 (old) 1 [0 1]"},
		{"rollback", swarm.UpdateStateRollbackStarted, []*Task{task(50, "b"), task(60, "c")},
			"v50 (restored) 1 [0]; v60 (rejected) 1 [1]"},
		{"two old ones", "", []*Task{task(0, "a"), task(20, "c"), task(10, "d", ended)},
			"v50 (new) inactive []; v20 (old) 1 [1]; v10 (old) inactive [2]; v0 (old) 1 [0]"},
	} {
		state, svc, up, down := NewState(), &Service{SpecVersion: swarm.Version{Index: 50}}, &Node{}, &Node{}
		svc.ID, svc.Spec.TaskTemplate, svc.UpdateStatus = "api", template("b"), &swarm.UpdateStatus{State: tt.state}
		up.ID, up.Status.State, down.ID, down.Status.State = "up", swarm.NodeStateReady, "down", swarm.NodeStateDown
		for _, o := range []Object{svc, up, down} {
			state.Restore(o)
		}
		for i, task := range tt.tasks {
			task.ID, task.Slot = fmt.Sprint(i), i+1
			state.Restore(task)
		}
		var got []string
		for _, v := range state.Snapshot().Versions(svc) {
			running := "inactive"
			if v.Active {
				running = fmt.Sprint(v.Running)
			}
			got = append(got, fmt.Sprintf("%s %s %v", v.VersionName, running, v.Tasks))
		}
		if got := strings.Join(got, "; "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
