package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
)

// serveRebalance serves a daemon that responds to a rebalance with plan. It calls onTasks when it is asked for the
// tasks, and never lists them.
func serveRebalance(t *testing.T, plan string, onTasks func()) (host string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "d.sock")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/rebalance"):
			fmt.Fprint(w, plan)
		case strings.HasSuffix(r.URL.Path, "/tasks"):
			onTasks()
			<-r.Context().Done()
		}
	})}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return "unix://" + socket
}

func TestRebalanceStopsWaiting(t *testing.T) {
	const plan = `{"Moves": [{"Replica": "web.1", "From": "vm1", "To": "vm2", "ServiceID": "s", "TaskID": "t"}]}`
	const want = "The moves continue in the background"
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	code, _, errs := call(ctx, "--host", serveRebalance(t, plan, interrupt), "rebalance")
	if code != exitInterrupted || !strings.Contains(errs, want) {
		t.Errorf("Ctrl-C: code %d, %q", code, errs)
	}
	ctx, expire := context.WithCancelCause(t.Context())
	defer expire(nil)
	code, _, errs = call(ctx, "--host", serveRebalance(t, plan, func() { expire(timeout.ErrExpired) }), "rebalance")
	if code != exitFailed || !strings.HasPrefix(errs, "timed out\n"+want) {
		t.Errorf("--timeout: code %d, %q", code, errs)
	}
}

func TestAMoveKnowsItsTask(t *testing.T) {
	m := api.ReplicaMove{Replica: "web.12", ServiceID: "s"}
	task := swarm.Task{ID: "t", ServiceID: "s", Slot: 12, Meta: swarm.Meta{CreatedAt: time.Unix(1, 0)}}
	isFound := func() bool { return movedTask(m, []swarm.Task{task}).ID == task.ID }
	if isFound() {
		t.Error("an ordinary replacement counts as moved")
	}
	task.Labels = map[string]string{cluster.LabelMovedTo: "n2"}
	if !isFound() {
		t.Error("the moved task does not count")
	}
	if task.Slot = 2; isFound() {
		t.Error("the task of another replica counts")
	}
}

func TestRebalanceOnlySkips(t *testing.T) {
	host := serveRebalance(t, `{"Skipped": [{"Service": "db", "Reason": "it is a job"}]}`, func() {})
	const explained = "Service db is not rebalanced: it is a job.\nNothing was moved.\n"
	for args, want := range map[string]string{
		"": "Nothing was moved; --dry-run lists 1 skipped service.\n", "--dry-run": explained, "db": explained,
	} {
		if code, out, errs := callAt(t, host, strings.Fields("rebalance "+args)...); code != 0 || out != want {
			t.Errorf("%q: code %d, %q, %q", args, code, out, errs)
		}
	}
}

// fixedTasks is a daemon whose tasks do not change.
type fixedTasks struct {
	client.APIClient
	tasks []swarm.Task
}

func (f fixedTasks) TaskList(context.Context, swarm.TaskListOptions) ([]swarm.Task, error) {
	return f.tasks, nil
}

func TestAMoveFailsWithItsNewTask(t *testing.T) {
	for state, fails := range map[swarm.TaskState]bool{
		swarm.TaskStateRunning: false, swarm.TaskStateFailed: true, swarm.TaskStateRejected: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			old := swarm.Task{ID: "old", ServiceID: "s", Slot: 1, DesiredState: swarm.TaskStateShutdown}
			next := swarm.Task{ID: "next", ServiceID: "s", Slot: 1, DesiredState: swarm.TaskStateRunning}
			next.CreatedAt, next.Status.State = time.Now(), state
			next.Labels = map[string]string{cluster.LabelMovedTo: "b"}
			if fails {
				next.DesiredState = swarm.TaskStateShutdown
			}
			moves := []api.ReplicaMove{{Replica: "web.1", ServiceID: "s", TaskID: old.ID}}
			err := waitForMoves(t.Context(), io.Discard, fixedTasks{tasks: []swarm.Task{old, next}}, moves)
			if (err != nil) != fails {
				t.Errorf("the new task is %s: %v", state, err)
			}
		})
	}
}
