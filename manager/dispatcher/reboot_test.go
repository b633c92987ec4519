package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestOnlyARestartingNodeIsExpectedBack(t *testing.T) {
	for _, announces := range []bool{true, false} {
		inWorld(t, func(w *world) {
			a := w.connectWithHello("n1", protocol.Hello{})
			description := cluster.WithRestarting(swarm.NodeDescription{}, announces)
			a.send(protocol.FromAgent{Hello: &protocol.Hello{Description: description}})
			synctest.Wait()
			a.stop() // as in a power cut, the connection stays open
			defer a.close()
			w.expectRestarting(swarm.NodeStateDown, announces)
			defer w.connectWithHello("n1", protocol.Hello{}).close()
			w.expectRestarting(swarm.NodeStateReady, false)
		})
	}
}

func TestNodesAreExpectedBackAfterAnOutageButNotAfterAnElection(t *testing.T) {
	for ago, want := range map[time.Duration]bool{time.Minute: true, 5 * time.Second: false} {
		inWorldAfter(t, func() Former { return Former{NodeID: "n1", Heard: time.Now().Add(-ago)} }, func(w *world) {
			w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}}))
			w.expectRestarting(swarm.NodeStateDown, want)
		})
	}
}

func TestANodeThatReturnsWhileItIsMarkedKeepsItsNewDescription(t *testing.T) {
	inWorldAfter(t, func() Former { return Former{NodeID: "n1", Heard: time.Now().Add(-time.Minute)} }, func(w *world) {
		ready := &swarm.NodeStatus{State: swarm.NodeStateReady}
		w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: ready}))
		stall := make(chan struct{})
		w.store.set(func() { w.store.stall = stall })
		time.Sleep(time.Minute) // the proposal that marks the node is under way
		w.store.set(func() { w.store.stall = nil })
		defer w.connectWithHello("n1", protocol.Hello{Description: swarm.NodeDescription{Hostname: "new"}}).close()
		synctest.Wait()
		close(stall)
		w.expectRestarting(swarm.NodeStateReady, false)
		if got := w.store.Snapshot().Node("n1").Description.Hostname; got != "new" {
			t.Errorf("the node has the hostname %q, want new", got)
		}
	})
}

func (w *world) expectRestarting(state swarm.NodeState, want bool) {
	w.t.Helper()
	time.Sleep(time.Minute)
	if n := w.store.Snapshot().Node("n1"); n.Status.State != state || n.Restarting() != want {
		w.t.Errorf("the node is %s, restarting: %t; want %s, %t", n.Status.State, n.Restarting(), state, want)
	}
}
