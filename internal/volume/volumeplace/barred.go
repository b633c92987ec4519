package volumeplace

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file keeps tasks away from volumes that are being moved, or were. During the hold, the last part of a move, no
// task may use the volume on either node. Afterward the source's data is outdated, and Follow gives the new node.

// Barred returns why the task must not use its volumes on a node, "" if it may. Either a move is in progress, or a
// volume has moved away. Only the second case is permanent, and sets outdated.
func Barred(snap *cluster.Snapshot, t *cluster.Task, node string) (why string, outdated bool) {
	if snap.Len(cluster.KindVolume) == 0 {
		return "", false
	}
	for _, vol := range volumesOf(t, snap.Node(node)) {
		name := vol.name
		switch v := snap.Volume(name); {
		case v.OutdatedOn(node) && vol.kind == ofReplica && t.NodeID == "": // it would get a volume of another name
		case v.OutdatedOn(node):
			return "its volume " + name + " has moved from node " + nodeName(snap, node) + " to " +
				nodeName(snap, v.Follow(node)), true
		case v.Held(node):
			why = statuscode.VolumeMoving.Text(name)
		}
	}
	return why, false
}

// BarredNodes returns the ordered ids of the nodes on which tasks may not use the volume. v may be nil.
func BarredNodes(v *cluster.Volume) (nodes []string) {
	if v == nil {
		return nil
	}
	for _, o := range v.Outdated {
		nodes = append(nodes, o.Node)
	}
	if v.Transfer != nil && v.Transfer.Hold {
		nodes = append(nodes, v.Transfer.From, v.Transfer.To)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Interrupted reports whether the task takes the place of one that was stopped on the node for a move that has failed.
func Interrupted(snap *cluster.Snapshot, t *cluster.Task, node string) bool {
	during := func(m cluster.VolumeTransfer) bool { return m.From == node && createdDuringHold(t, m) }
	return snap.Len(cluster.KindVolume) > 0 && slices.ContainsFunc(Names(t, snap.Node(node)), func(name string) bool {
		v := snap.Volume(name)
		return v != nil && slices.ContainsFunc(v.Ended, during)
	})
}

// createdDuringHold reports whether the task was created while a transfer kept the volume's replicas stopped.
func createdDuringHold(t *cluster.Task, m cluster.VolumeTransfer) bool {
	if m.Held.IsZero() {
		return false
	}
	return !t.CreatedAt.Before(m.Held) && !t.CreatedAt.After(m.Ended)
}

// nodeName returns a node's hostname, or the beginning of its id if the node was removed.
func nodeName(snap *cluster.Snapshot, id string) string {
	if n := snap.Node(id); n != nil {
		return n.Name()
	}
	return shortID(id)
}

func shortID(id string) string { return id[:min(len(id), 12)] }
