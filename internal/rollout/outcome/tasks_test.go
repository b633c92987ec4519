package outcome

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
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

func TestNewestTaskAfterAClockThatWasAhead(t *testing.T) {
	meta := func(index uint64, createdDay, updatedDay int) swarm.Meta {
		day := func(n int) time.Time { return time.Unix(1e9, 0).AddDate(0, 0, n) }
		return swarm.Meta{Version: swarm.Version{Index: index}, CreatedAt: day(createdDay), UpdatedAt: day(updatedDay)}
	}
	for name, c := range map[string]struct {
		older, newer swarm.Meta
		desired      swarm.TaskState
	}{
		"right clock":                 {meta(2, 0, 2), meta(1, 1, 1), swarm.TaskStateShutdown},
		"ended before the correction": {meta(1, 400, 400), meta(2, 1, 1), swarm.TaskStateShutdown},
		"ended after the correction":  {meta(1, 400, 1), meta(2, 1, 1), swarm.TaskStateShutdown},
		"replacement is pending":      {meta(2, 400, 1), meta(1, 1, 1), swarm.TaskStateReady},
		"not replaced":                {meta(1, 0, 0), meta(2, 400, 1), swarm.TaskStateShutdown},
	} {
		older := swarm.Task{ID: "older", Slot: 1, Meta: c.older, DesiredState: swarm.TaskStateShutdown}
		newer := swarm.Task{ID: "newer", Slot: 1, Meta: c.newer, DesiredState: c.desired}
		for _, tasks := range [][]swarm.Task{{older, newer}, {newer, older}} {
			newest, current := NewestBySlot(tasks)[0].ID, Current(swarm.Service{}, tasks)[0].ID
			if newest != "newer" || current != "newer" {
				t.Errorf("%s: the newest task is the %s, the current one the %s", name, newest, current)
			}
		}
	}
	crash := swarm.Task{Meta: meta(1, 400, 400)}
	crash.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: crash.CreatedAt.Add(time.Minute)}
	h := CrashRule{Service: &swarm.Service{}}.History([]*cluster.Task{{Task: crash}, {Task: crash}})
	if h.IsCrashLoop(swarm.Task{}, 0, meta(2, 1, 1).CreatedAt) {
		t.Error("crashes from the future are a crash loop")
	}
}
