package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The stored state stays Ready, the only one from which managers of earlier releases mark a node as Down.
func TestNodeWithoutEngine(t *testing.T) {
	inWorld(t, func(w *world) {
		expect := func(stored, shown swarm.NodeState) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if n := w.store.Snapshot().Node("n1"); n.Status.State != stored || n.State() != shown {
				w.t.Errorf("stored as %s and shown as %s, want %s and %s", n.Status.State, n.State(), stored, shown)
			}
		}
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, EngineGone: true})
		expect(swarm.NodeStateReady, swarm.NodeStateDisconnected)
		a.send(protocol.FromAgent{Hello: &protocol.Hello{DataPlane: true}})
		expect(swarm.NodeStateReady, swarm.NodeStateReady)
		a.send(protocol.FromAgent{Hello: &protocol.Hello{DataPlane: true, EngineGone: true}})
		expect(swarm.NodeStateReady, swarm.NodeStateDisconnected)
		a.close()
		expect(swarm.NodeStateDown, swarm.NodeStateDown)
	})
}
