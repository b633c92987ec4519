package volumetransfer

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// After a move, the source's copy of a volume is recorded as outdated, with the node that the data has moved to. This
// file updates that record if that node was removed and its services now use the volume on another node. An unrestored
// volume is one that disaster recovery did not bring back.

// followGivenUp returns the changes that forget the data of a removed node once its users have gone on without it.
// Outdated data then stays outdated. Standby copies keep their source, so that no schedule overwrites them.
func followGivenUp(snap *cluster.Snapshot) (changes []cluster.Change) {
	for stored := range snap.Volumes() {
		if stored.Transfer != nil {
			continue
		}
		v := editable(stored)
		for i, o := range v.Outdated {
			if node := replacementNode(snap, v.Name, o); node != "" {
				v.Outdated[i].MovedTo = node
			}
		}
		if !slices.Equal(v.Outdated, stored.Outdated) {
			changes = append(changes, cluster.UpdateOf(v))
		}
	}
	return changes
}

// replacementNode returns the node whose volume is used in place of one that had moved to a removed node, "" if
// there is none. Only the user gives up an unrestored volume.
func replacementNode(snap *cluster.Snapshot, volume string, o cluster.OutdatedVolume) string {
	if snap.Node(o.MovedTo) != nil || volumeplace.Unrestored(o) {
		return ""
	}
	nodes := slices.DeleteFunc(snap.VolumeNodes(volume), func(id string) bool { return snap.Node(id) == nil })
	if len(nodes) != 1 || awaited(snap, volume)[o.MovedTo] != nil {
		return ""
	}
	for t := range snap.TasksOfNode(nodes[0]) {
		if s := snap.Service(t.ServiceID); s != nil && volumeplace.Stays(s) && t.CreatedAt.After(o.Since) &&
			slices.Contains(volumesOf(snap, t, t.NodeID), volume) {
			return nodes[0]
		}
	}
	return ""
}
