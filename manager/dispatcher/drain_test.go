package dispatcher

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestReplicaStopsAfterAllNodesAcknowledge(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		b.mu.Lock()
		b.acks = false
		b.mu.Unlock()
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		synctest.Wait()
		time.Sleep(500 * time.Millisecond)
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Fatalf("told %q while n2 has not acknowledged", got)
		}
		if got := a.routes() + b.routes(); got != "t1(draining) t1(draining) " {
			t.Errorf("routes to %q: want no new connection to the replica, and those it has kept", got)
		}
		b.mu.Lock()
		seq := b.seq
		b.mu.Unlock()
		b.send(protocol.FromAgent{MeshAck: &protocol.MeshAck{Seq: seq}})
		synctest.Wait()
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Error("no linger after the last acknowledgement")
		}
		time.Sleep(defaultLinger + 10*time.Millisecond)
		if got := a.desired("t1"); got != swarm.TaskStateShutdown {
			t.Errorf("told %q after everybody acknowledged and the linger, want shutdown", got)
		}
		a.report("t1", swarm.TaskStateShutdown)
		if got := a.routes() + b.routes(); got != "" {
			t.Errorf("routes to %q after the replica has ended", got)
		}
	})
}

func TestDrainTimesOut(t *testing.T) {
	inWorld(t, func(w *world) {
		var log bytes.Buffer
		w.d.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		w.assign("t1", "n1", 1)
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		b.mu.Lock()
		b.acks = false
		b.mu.Unlock()
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		time.Sleep(defaultAckTimeout + 300*time.Millisecond)
		if got := a.desired("t1"); got != swarm.TaskStateShutdown {
			t.Errorf("told %q after the deadline, want shutdown", got)
		}
		w.d.mu.Lock()
		defer w.d.mu.Unlock()
		if !strings.Contains(log.String(), "node may route to stopping tasks\" tasks=1 node=n2") {
			t.Errorf("the log does not name the node:\n%s", log.String())
		}
	})
}

func TestNewLeaderContinuesDraining(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		running := &swarm.TaskStatus{State: swarm.TaskStateRunning}
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{Status: running, DesiredState: swarm.TaskStateShutdown}))
		a := w.connect("n1")
		defer a.close()
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Errorf("told %q at once, before the nodes have acknowledged", got)
		}
		time.Sleep(defaultAckTimeout + defaultLinger)
		if got := a.desired("t1"); got != swarm.TaskStateShutdown {
			t.Errorf("told %q after the wait, want shutdown", got)
		}
		a.report("t1", swarm.TaskStateShutdown)
		w.d.mu.Lock()
		defer w.d.mu.Unlock()
		if len(w.d.drains) > 0 {
			t.Errorf("%d drains remain after the task has stopped", len(w.d.drains))
		}
	})
}

func TestDrainWaitsForNodeWithBrokenSession(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		a.report("t1", swarm.TaskStateRunning)
		b.close()
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		time.Sleep(400 * time.Millisecond)
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Errorf("told %q while n2, whose daemon restarts, routes by the old table", got)
		}
		time.Sleep(2 * time.Second)
		if got := a.desired("t1"); got != swarm.TaskStateShutdown {
			t.Errorf("told %q after the deadline", got)
		}
	})
}

func TestFailedMeshIsNotAcknowledged(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		b.locked(func() { b.acks = false })
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		synctest.Wait()
		b.send(protocol.FromAgent{MeshAck: &protocol.MeshAck{Seq: 1 << 40, Err: "no such device"}})
		time.Sleep(time.Second)
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Errorf("told %q though n2 still routes to it", got)
		}
	})
}
