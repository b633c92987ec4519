package dispatcher

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestSilentNodeIsSuspectThenDown(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.assign("t2", "n2", 2)
		a, b := w.connect("n1"), w.connect("n2")
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		b.report("t2", swarm.TaskStateRunning)
		a.close()
		time.Sleep(1100 * time.Millisecond)
		if got := b.routes(); got != "t1(draining) t2 " {
			t.Errorf("after 1.1 s of silence: routes %q, want no new connections to t1", got)
		}
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("after 1.1 s the node is %s, want still ready", got)
		}
		time.Sleep(2200 * time.Millisecond)
		got := w.store.Snapshot().Node("n1").Status
		if got.State != swarm.NodeStateDown || got.Message != "heartbeat failure" {
			t.Errorf("after 3.3 s the node is %+v, want down", got)
		}
		w.assign("t3", "n2", 1)
		w.expectRoutes(b, "t2 ", "when the replacement has a node")
	})
}

func TestDaemonRestartKeepsNodeAndTasks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a, b := w.connect("n1"), w.connect("n2")
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		a.close()
		time.Sleep(2 * time.Second)
		if got := b.routes(); got != "t1 " {
			t.Errorf("while the daemon restarts, the only replica gets no new connections: %q", got)
		}
		a = w.connect("n1")
		defer a.close()
		time.Sleep(5 * time.Second)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("node is %s after its daemon came back, want ready", got)
		}
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Errorf("told %q after the restart, want running", got)
		}
	})
}

func TestSlowStoreDoesNotMakeNodeDown(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 2 * reportQueue {
			w.assign("t"+strings.Repeat("x", i+1), "n1", i+1)
		}
		a := w.connect("n1")
		stall := make(chan struct{})
		w.store.set(func() { w.store.stall = stall })
		for i := range 2 * reportQueue {
			running := protocol.TaskStatus{ID: "t" + strings.Repeat("x", i+1)}
			running.Status.State = swarm.TaskStateRunning
			a.send(protocol.FromAgent{Status: &protocol.Status{Seq: uint64(i + 1), Tasks: []protocol.TaskStatus{running}}})
		}
		time.Sleep(10 * time.Second)
		close(stall)
		time.Sleep(time.Second)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("node is %s because the store was slow", got)
		}
		a.close()
	})
}

func TestReturningNodeMarkedDownIsReadyAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateDown}}))
		time.Sleep(defaultPeriod)
		if got := w.store.Snapshot().Node("n1").Status; got.State != swarm.NodeStateReady || got.Addr != "192.0.2.9" {
			t.Errorf("a node with a living session is %+v", got)
		}
	})
}

// When the leader's machine wakes up, silent nodes get the full time again.
func TestNodesAreNotDownAfterLeaderSlept(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		a.locked(func() { a.acks = false }) // those are signs of life too
		a.stop()
		time.Sleep(5 * defaultPeriod / 2)
		w.d.resetHeartbeatTimers(time.Now())
		time.Sleep(defaultPeriod)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("node is %s right after the leader woke", got)
		}
		time.Sleep(missedLimit * defaultPeriod)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateDown {
			t.Errorf("node is %s though it stayed silent", got)
		}
	})
}

// The silence of the former leader's node counts from before the new term, but the node gets a period to find the new
// leader.
func TestFormerLeaderIsDownSooner(t *testing.T) {
	for _, c := range []struct {
		name         string
		silent, down time.Duration // when the new leader begins, and after that
	}{
		{"as long as an election takes", 1500 * time.Millisecond, 1500 * time.Millisecond},
		{"a long election", 2800 * time.Millisecond, time.Second},
		{"a long time without a leader", time.Minute, 3 * time.Second},
		{"it handed over", 0, 3 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorldAfter(t, func() Former { return Former{NodeID: "n1", Heard: time.Now().Add(-c.silent)} }, func(w *world) {
				w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}}))
				w.commit(cluster.PatchNode("n2", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}}))
				state := func(id string) swarm.NodeState { return w.store.Snapshot().Node(id).Status.State }
				if c.silent > minOutage { // a leader that hears nobody would doubt itself
					defer w.connect("n2").close()
				}
				time.Sleep(c.down - 10*time.Millisecond)
				if state("n1") != swarm.NodeStateReady {
					t.Errorf("down too early")
				}
				time.Sleep(defaultPeriod/heartbeatsPerPeriod + 10*time.Millisecond)
				if state("n1") != swarm.NodeStateDown {
					t.Errorf("not down %s after the new leader began", c.down)
				}
				if c.down < missedLimit*defaultPeriod && state("n2") != swarm.NodeStateReady {
					t.Error("another node is down too early")
				}
			})
		})
	}
	// Once the node has had a session, its silence counts like that of other nodes.
	former := func() Former { return Former{NodeID: "n1", Heard: time.Now().Add(-2 * time.Second)} }
	inWorldAfter(t, former, func(w *world) {
		a := w.connect("n1")
		time.Sleep(2 * time.Second)
		a.close()
		time.Sleep(2 * time.Second)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("the former leader's node is %s", got)
		}
	})
}
