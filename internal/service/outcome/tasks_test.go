package outcome

import (
	"testing"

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
