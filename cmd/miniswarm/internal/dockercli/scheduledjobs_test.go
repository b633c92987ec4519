package dockercli

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestPrintRuns(t *testing.T) {
	now := time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)
	var tasks []swarm.Task
	add := func(id string, run uint64, slot int, state swarm.TaskState) {
		task := swarm.Task{ID: id, NodeID: id, Slot: slot, JobIteration: &swarm.Version{Index: run}}
		task.CreatedAt, now = now, now.Add(time.Minute)
		task.Status = swarm.TaskStatus{State: state, Timestamp: now}
		tasks = append(tasks, task)
	}
	add("a", 1, 0, swarm.TaskStateFailed)
	add("b", 1, 0, swarm.TaskStateComplete)
	add("c", 2, 0, swarm.TaskStateFailed)
	add("d", 2, 1, swarm.TaskStateComplete)
	add("e", 3, 0, swarm.TaskStateRunning)
	add("f", 3, 1, swarm.TaskStateFailed)
	var out strings.Builder
	const want = "RUN STARTED DURATION RESULT TASK ERROR 3 2026-01-01 03:04:00 UTC 3m0s running e " +
		"2 2026-01-01 03:02:00 UTC 2m0s failed c 1 2026-01-01 03:00:00 UTC 2m0s complete b"
	err := printRuns(&out, tasks, false, now.Add(time.Minute))
	if err != nil || strings.Join(strings.Fields(out.String()), " ") != want {
		t.Errorf("got %v:\n%s", err, &out)
	}
}
