package outcome

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestUptime(t *testing.T) {
	const monitor = 5 * time.Second
	at := func(seconds int) time.Time { return time.Unix(1e9+int64(seconds), 0) }
	const failed, complete = swarm.TaskStateFailed, swarm.TaskStateComplete
	// Each task is created at second 0, and ends at second end. Zero stands for an event that is not stored.
	for name, c := range map[string]struct {
		state                   swarm.TaskState
		message                 string
		ran, replacedEnded, end int
		want                    time.Duration
		outlived                bool
	}{
		"stored, early":                 {failed, "started", 100, 0, 102, 2 * time.Second, false},
		"stored, late":                  {failed, "started", 100, 0, 106, 6 * time.Second, true},
		"a crash that may be early":     {failed, "started", 0, 0, 60, time.Minute, false},
		"a crash that is surely late":   {failed, "started", 0, 0, 70, 70 * time.Second, true},
		"a pull, then the old one ends": {failed, "started", 0, 100, 102, 2 * time.Second, false},
		"a clean exit":                  {complete, "finished", 0, 0, 6, 6 * time.Second, true},
		"never ready":                   {failed, "starting", 0, 0, 100, 0, false},
		"never created":                 {swarm.TaskStateRejected, "preparing", 0, 0, 100, 0, false},
	} {
		task := &cluster.Task{AppliedAt: at(c.end)}
		task.CreatedAt, task.Status = at(0), swarm.TaskStatus{State: c.state, Message: c.message, Timestamp: at(c.end)}
		if c.ran > 0 {
			task.RunningSince = at(c.ran)
		}
		var replaced *cluster.Task
		if c.replacedEnded > 0 {
			replaced = &cluster.Task{AppliedAt: at(c.replacedEnded)}
		}
		got, outlived := Uptime(task, replaced), Outlived(task, replaced, monitor)
		if got != c.want || outlived != c.outlived {
			t.Errorf("%s: ran %s, outlived: %t; want %s, %t", name, got, outlived, c.want, c.outlived)
		}
	}
}
