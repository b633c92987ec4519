package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// await marks nodes as a recovery does.
func (w *world) await(ids ...string) {
	for _, id := range ids {
		status := swarm.NodeStatus{State: swarm.NodeStateUnknown, Message: "run rejoin"}
		w.commit(cluster.PatchNode(id, cluster.NodePatch{Status: &status}))
	}
}

func (w *world) expectNodeState(id string, want swarm.NodeState, when string) {
	w.t.Helper()
	if got := w.store.Snapshot().Node(id).Status.State; got != want {
		w.t.Errorf("%s: %s is %s, want %s", when, id, got, want)
	}
}

func TestAwaitedNodesGetTheTimeThatAPersonNeeds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commit(cluster.CreateOf(node("joining")))
		w.await("n1", "n2")
		time.Sleep(RejoinWait - time.Minute)
		w.expectNodeState("n1", swarm.NodeStateUnknown, "shortly before the end of the wait")
		a := w.connect("n1")
		time.Sleep(time.Second)
		w.expectNodeState("n1", swarm.NodeStateReady, "after its rejoin")
		a.close()
		time.Sleep(4 * time.Second)
		w.expectNodeState("n1", swarm.NodeStateDown, "when it is silent again")

		time.Sleep(RejoinWait - time.Minute)
		w.expectNodeState("n2", swarm.NodeStateUnknown, "while a person is still at work")
		time.Sleep(time.Minute)
		w.expectNodeState("n2", swarm.NodeStateDown, "after the wait")
		w.expectNodeState("joining", swarm.NodeStateUnknown, "after the wait")
	})
}

func TestDrainEndsTheWaitForANode(t *testing.T) {
	inWorld(t, func(w *world) {
		w.await("n1", "n2")
		time.Sleep(time.Minute)
		drained := *w.store.Snapshot().Node("n1")
		drained.Spec.Availability = swarm.NodeAvailabilityDrain
		w.commit(cluster.UpdateOf(&drained))
		time.Sleep(time.Second)
		w.expectNodeState("n1", swarm.NodeStateDown, "after the drain")
		w.expectNodeState("n2", swarm.NodeStateUnknown, "after the drain of another node")
	})
}

// An awaited node may be dead, and does not know a new manager's machine as a peer.
func TestReplicasOfAwaitedNodesAreTheLastResort(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.assign("t2", "n2", 2)
		running := cluster.TaskPatch{Status: &swarm.TaskStatus{State: swarm.TaskStateRunning}}
		w.commit(cluster.PatchTask("t1", running))
		w.await("n1")
		b := w.connect("n2")
		defer b.close()
		time.Sleep(5 * time.Second)
		if got := b.routes(); got != "t1 " {
			t.Errorf("routes to the only replica: %q", got)
		}
		b.report("t2", swarm.TaskStateRunning)
		time.Sleep(time.Second)
		if got := b.routes(); got != "t1(draining) t2 " {
			t.Errorf("routes %q, want no new connections to t1", got)
		}
	})
}
