package volumeplace

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file gives hints about rejoining with existing volumes. A machine that joins again, or is recovered without its
// state, is a new node, and Docker's volumes are still on its disk. Reports have no id of a disk, so this is a guess:
// it changes what people are told, never where a task runs.

// Successor returns the ready node that has joined later with the host name and address of a node that is not ready,
// nil if there is none.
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

// Heir returns the [Successor] of the place's node if it has current data under that name, and otherwise nil.
func Heir(snap *cluster.Snapshot, p Place) *cluster.Node {
	if n := Successor(snap, p.Node); n != nil && !snap.Volume(p.Volume).OutdatedOn(n.ID) {
		if _, has := n.Volume(p.Volume); has {
			return n
		}
	}
	return nil
}

// HowToGoOn says how a service gets its volume back from the place's [Heir], "" if there is none. s is nil if no
// replica has run there.
func HowToGoOn(snap *cluster.Snapshot, s *cluster.Service, p Place) string {
	heir := Heir(snap, p)
	if heir == nil {
		return ""
	}
	steps := "'miniswarm node rm --force " + p.Node + "'"
	if snap.Node(p.Node).Spec.Role == swarm.NodeRoleManager {
		steps = "'miniswarm node demote " + p.Node + "', " + steps
	}
	if s != nil {
		steps += " and then 'miniswarm service update --force " + s.Spec.Name + "'"
	}
	return seemsBack(snap, s, p, heir) + "run " + steps
}

// seemsBack is the beginning of the advice about an heir, up to the commands.
func seemsBack(snap *cluster.Snapshot, s *cluster.Service, p Place, heir *cluster.Node) string {
	text := fmt.Sprintf("that machine seems to have joined again: the new node %s has the same address and a volume "+
		"%s; to continue with that data, ", sized(snap, Place{p.Volume, heir.ID}), p.Volume)
	if s != nil && !meets(heir, parsed(&s.Spec.TaskTemplate)) { // a new node has no labels
		text += "make node " + heir.ID + " meet the service's constraints, and "
	}
	return text
}
