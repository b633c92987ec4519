package members

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// ActivationNotes says how to bring back the members that have left a drained node with their data, if spec activates
// it and they now share a node with a peer. No rebalance separates them. spec may be nil.
func ActivationNotes(snap *cluster.Snapshot, n *cluster.Node, spec *swarm.NodeSpec) (notes []string) {
	isDrained := n.Spec.Availability == swarm.NodeAvailabilityDrain
	if !isDrained || spec == nil || spec.Availability != swarm.NodeAvailabilityActive {
		return nil
	}
	for id, store := range Find(snap.Services()) {
		member, node := snap.Service(id), NodeOf(snap, id)
		volumes := volumeplace.Names(volumeplace.Sample(member, 1), nil)
		moved := slices.IndexFunc(volumes, func(name string) bool { return snap.Volume(name).Follow(n.ID) == node })
		peer := slices.IndexFunc(store, func(peer string) bool { return peer != id && NodeOf(snap, peer) == node })
		if node != n.ID && moved >= 0 && peer >= 0 {
			notes = append(notes, fmt.Sprintf("%s stays on %s, and fails together with %s of the same replicated store; "+
				"to bring it back, run 'miniswarm volume move %s %s'", member.Spec.Name, snap.NodeName(node),
				snap.Service(store[peer]).Spec.Name, volumes[moved], n.Name()))
		}
	}
	slices.Sort(notes)
	return notes
}
