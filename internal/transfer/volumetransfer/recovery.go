package volumetransfer

import (
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// GiveUpMoves returns the changes that end the volume moves in a cluster state from disaster recovery, and a warning
// for each. That state may predate the move's switch to the target, which would then have the only current data. So
// unlike a move that fails, these leave the target's volume alone. The source knows, see package volumehistory.
func GiveUpMoves(snap *cluster.Snapshot, now time.Time) (changes []cluster.Change, warnings []string) {
	for _, g := range groups(snap) {
		if g.Kind != cluster.TransferMove {
			continue
		}
		changes = append(changes, g.change(func(v *cluster.Volume) {
			v.Leftovers = append(v.Leftovers, cluster.VolumeLeftover{Node: g.To, Transfer: g.ID})
			end(v, "the cluster was recovered", now)
		})...)
		warnings = append(warnings, fmt.Sprintf("the move of the %s from %s to %s is canceled, "+
			"unless it had finished before the managers were lost",
			volumesText(g.names()), snap.NodeName(g.From), snap.NodeName(g.To)))
	}
	return changes, warnings
}
