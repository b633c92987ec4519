package volumetransfer

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file cleans up when a move fails or a transfer is canceled. A leftover is the record that the target may still
// have files of the transfer. If those may already be a Docker volume, that volume is marked as outdated, so that no
// task uses it.

// reportDelay is how long a node's report of its volumes may be under way.
const reportDelay = 5 * time.Second

// nextForLeftover decides about what a transfer has left on a node. It never gives up while the node is in the cluster.
func nextForLeftover(
	snap *cluster.Snapshot, v *cluster.Volume, left cluster.VolumeLeftover, a attempt, now time.Time,
) decision {
	n := snap.Node(left.Node)
	switch {
	case n == nil:
	case a.done.IsZero():
		return decision{call: absence(snap, n.ID) == ""}
	case removesVolume(v, left):
		// Without the mark, a report that still has the volume would make it current data.
		if _, has := n.Volume(v.Name); has && a.activated || now.Sub(a.done) < reportDelay {
			return decision{}
		}
	}
	v = editable(v)
	v.Leftovers = slices.DeleteFunc(v.Leftovers, func(l cluster.VolumeLeftover) bool { return l == left })
	switch {
	case left.Restore && a.activated:
		dropStandby(v, left.Node) // it has become the outdated volume, from which another restore can go on
	case left.Marked:
		dropOutdated(v, left.Node)
	}
	return decision{changes: []cluster.Change{cluster.UpdateOf(v)}}
}

// removesVolume reports whether the node's volume is to be deleted if the transfer had been activated.
func removesVolume(v *cluster.Volume, left cluster.VolumeLeftover) bool {
	return left.Marked && !left.Restore && v.OutdatedOn(left.Node)
}

func hasLeftovers(v *cluster.Volume, node string) bool {
	return v != nil && slices.ContainsFunc(v.Leftovers, func(l cluster.VolumeLeftover) bool { return l.Node == node })
}
