package volumetransfer

import (
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file helps to detect a volume that has disappeared from its node. The leader records which nodes have reported a
// volume that has standby or outdated copies (its originals), so that a later report without it means a loss, not a
// delay.

// recordReports returns the changes that keep [cluster.Volume.Reported] up to date.
func recordReports(snap *cluster.Snapshot) (changes []cluster.Change) {
	for stored := range snap.Volumes() {
		if stored.Transfer != nil {
			continue
		}
		nodes := slices.DeleteFunc(stored.Originals(), func(id string) bool {
			n := snap.Node(id)
			if n == nil {
				return true
			}
			_, has := n.Volume(stored.Name)
			return !has && !slices.Contains(stored.Reported, id)
		})
		if !slices.Equal(nodes, stored.Reported) {
			v := editable(stored)
			v.Reported = nodes
			changes = append(changes, cluster.UpdateOf(v))
		}
	}
	return changes
}

// missingText says that a volume has gone from its node, and what to do.
func missingText(snap *cluster.Snapshot, volume, node string) string {
	text := fmt.Sprintf("%s no longer has volume %s", snap.NodeName(node), volume)
	if back := volumeplace.RecoveryHint(snap, volumeplace.Place{Volume: volume, Node: node}); back != "" {
		text += "; " + back
	}
	return text
}

// otherVolumeAdvice is the choice when a standby copy was made of a volume that another of its name has replaced.
func otherVolumeAdvice(volume, standbyNode string) string {
	return fmt.Sprintf("to recover from the copy, run 'miniswarm volume move --from-copy --force %[1]s %[2]s'; "+
		"to overwrite the copy, run 'miniswarm volume copy --force %[1]s %[2]s'", volume, standbyNode)
}
