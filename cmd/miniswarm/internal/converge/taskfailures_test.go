package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestEachTaskErrorIsPrintedOnceAndInFull(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(1_700_000_000+int64(s), 0) }
	task := func(slot int, state swarm.TaskState, updated int, err string) swarm.Task {
		return swarm.Task{
			Slot:   slot,
			NodeID: "n1",
			Meta:   swarm.Meta{UpdatedAt: at(updated)},
			Status: swarm.TaskStatus{State: state, Err: err},
		}
	}
	var out strings.Builder
	p := &progressPrinter{write: &out, printed: map[string]string{}, nodes: map[string]string{"n1": "vm1"}}
	f := &taskFailures{service: "web", since: at(10)}
	missing := "No such image: registry.local/web:1 (manifest for registry.local/web:1 not found)"
	for _, tasks := range [][]swarm.Task{
		nil,
		{task(1, swarm.TaskStateFailed, 9, "task: non-zero exit (3)")}, // before the command
		{
			task(1, swarm.TaskStateRunning, 11, ""),
			task(1, swarm.TaskStateFailed, 11, "task: non-zero exit (1)"),
			task(1, swarm.TaskStatePending, 12, "no suitable node"),
		},
		{
			task(2, swarm.TaskStateFailed, 12, "task: non-zero exit (1)"),
			task(1, swarm.TaskStateFailed, 11, "task: non-zero exit (1)"),
		},
		{task(0, swarm.TaskStateRejected, 13, missing+"\n")},
	} {
		f.print(tasks, p)
	}
	p.line(message{ID: "3/4", Status: missing[:60] + "…"}) // as Docker's progress shows it
	p.line(message{ID: "3/4", Status: "another error…"})
	want := "web.1 on vm1 failed: task: non-zero exit (1) (to see the output, run 'miniswarm service logs web')\n" +
		"web on vm1 failed: " + missing + "\n" +
		"task 3/4: another error…\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
