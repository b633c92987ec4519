package outcome

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestWaits(t *testing.T) {
	for _, c := range []struct {
		message string
		task    swarm.TaskStatus
		want    string
	}{
		{"update in progress", swarm.TaskStatus{State: swarm.TaskStateStarting, Err: "not ready yet"}, "not ready yet"},
		{"update in progress", swarm.TaskStatus{State: swarm.TaskStateRunning}, ""},
		{"update waits: a trial", swarm.TaskStatus{State: swarm.TaskStateRunning}, "update waits: a trial"},
		{"update waits: no node", swarm.TaskStatus{State: swarm.TaskStatePending, Err: "no node"}, ""},
	} {
		svc := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, Message: c.message}}
		if got := Waits(svc, []swarm.Task{{Status: c.task}}); got != c.want {
			t.Errorf("%s, and a task is %s: %q", c.message, c.task.State, got)
		}
	}
}

func TestTheWaitForAHeldReplicaEndsWithoutAnUpdate(t *testing.T) {
	held := swarm.TaskStatus{State: swarm.TaskStateStarting, ContainerStatus: &swarm.ContainerStatus{PID: 7}}
	for quiet, want := range map[time.Duration]error{4 * time.Minute: nil, 5 * time.Minute: ErrStillHeld} {
		if got := Failure(swarm.Service{}, []swarm.Task{{Status: held}}, Course{Quiet: quiet}); got != want {
			t.Errorf("after %s: %v", quiet, got)
		}
	}
}
