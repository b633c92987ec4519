package logs

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// fakeManager leads a cluster that does not change.
type fakeManager struct {
	Manager
	snap *cluster.Snapshot
	read func(ctx context.Context, taskID string, each func(protocol.LogMessage) error) error
}

func (m *fakeManager) Leader() (self bool, nodeID, addr string) { return true, "node1", "" }

func (m *fakeManager) Watch() (*cluster.Snapshot, <-chan []cluster.Event, func()) {
	return m.snap, nil, func() {}
}

func (m *fakeManager) TaskLogs(
	ctx context.Context, _ string, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	return m.read(ctx, req.TaskID, each)
}

// twoTasks is a service with a running task on node1 and a completed task on node2.
func twoTasks(t *testing.T) *cluster.Snapshot {
	t.Helper()
	svc := &cluster.Service{}
	svc.ID = "svc1"
	changes := []cluster.Change{cluster.CreateOf(svc)}
	for _, n := range []string{"1", "2"} {
		node, task := &cluster.Node{}, &cluster.Task{}
		node.ID, node.Status.State = "node"+n, swarm.NodeStateReady
		task.ID, task.ServiceID, task.NodeID = "task"+n, svc.ID, node.ID
		task.Status.State = map[string]swarm.TaskState{"1": swarm.TaskStateRunning, "2": swarm.TaskStateComplete}[n]
		changes = append(changes, cluster.CreateOf(node), cluster.CreateOf(task))
	}
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	return state.Snapshot()
}

// An engine that hangs sends neither lines nor the end of a log. A slow client must not look like such an engine.
func TestHangingNodeIsNamed(t *testing.T) {
	snap := twoTasks(t)
	synctest.Test(t, func(t *testing.T) {
		m := &fakeManager{snap: snap}
		m.read = func(ctx context.Context, taskID string, each func(protocol.LogMessage) error) error {
			send := func(text string) error {
				return each(protocol.LogMessage{Stream: "stdout",
					Data: []byte(text + "\n")})
			}
			if taskID == "task1" {
				if err := send("one"); err != nil {
					return err
				}
				return send("two")
			}
			time.Sleep(nodeTimeout - time.Second)
			if err := send("late"); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}
		q := Query{Stdout: true, Tail: "all"}
		var out bytes.Buffer
		slowClient := func() error { time.Sleep(3 * nodeTimeout); return nil }
		NewStream(m, q, Subject{Kind: cluster.KindService, ID: "svc1"},
			NewWriter(&out, slowClient, q, false)).Run(t.Context(), nil)
		var stdout, stderr strings.Builder
		_, err := stdcopy.StdCopy(&stdout, &stderr, &out)
		if stdout.String() != "one\ntwo\nlate\n" || err == nil ||
			!strings.HasSuffix(strings.TrimSpace(err.Error()),
				"for the following reasons: node node2 has not answered for 10s") {
			t.Errorf("%q %v", stdout.String(), err)
		}
	})
}

// A stream with follow may run for months.
func TestStreamForgetsRemovedTasks(t *testing.T) {
	snap := twoTasks(t)
	s := NewStream(&fakeManager{}, Query{}, Subject{Kind: cluster.KindService}, nil) // a service without tasks
	s.started["task1"], s.started["removed"] = true, true
	s.reset(snap)
	if len(s.started) != 0 {
		t.Errorf("a new snapshot keeps %v", s.started)
	}
	s.started["task1"] = true
	s.observe(&cluster.Event{Kind: cluster.KindTask, Old: snap.Task("task1")})
	if len(s.started) != 0 {
		t.Errorf("the removal of a task keeps %v", s.started)
	}
}
