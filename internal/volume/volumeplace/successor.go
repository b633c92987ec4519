package volumeplace

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Successor returns the ready node that has joined later with the host name and address of a node that is not ready,
// nil if there is none. That is a guess: it changes what people are told, never where a task runs.
func Successor(snap *cluster.Snapshot, id string) *cluster.Node {
	old := snap.Node(id)
	if old == nil || old.Status.State == swarm.NodeStateReady {
		return nil
	}
	if old.Description.Hostname == "" || old.Status.Addr == "" {
		return nil // nothing identifies the machine
	}
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateReady && seemsSameMachine(n, old) && !n.CreatedAt.Before(old.CreatedAt) {
			return n
		}
	}
	return nil
}

func seemsSameMachine(a, b *cluster.Node) bool {
	return a.Description.Hostname == b.Description.Hostname && a.Status.Addr == b.Status.Addr
}
