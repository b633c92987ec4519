package dispatcher

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/implicitdata"
)

// minOutage is how long the cluster must have had no leader for that to count as an outage, not a slow election.
const minOutage = 15 * time.Second

// storesReboot reports whether to store that a node is rebooting. Storing it may raise the feature level, which rules
// out a downgrade. That is accepted only if a task on the node has implicit data to lose (implicitdata.go).
func storesReboot(snap *cluster.Snapshot, nodeID string) bool {
	if snap.FeatureLevel() >= cluster.FeatureReboots.Level {
		return true
	}
	for t := range snap.TasksOfNode(nodeID) {
		if implicitdata.Holds(t) && implicitdata.Kept(snap, snap.Service(t.ServiceID)) {
			return snap.CheckFeature(cluster.FeatureReboots) == nil
		}
	}
	return false
}

// isRebootingLocked returns [cluster.Node.Rebooting] for a node that is being marked Down. If all machines restart at
// once, no leader hears their announcements, and some boot more slowly than the managers.
func (d *Dispatcher) isRebootingLocked(snap *cluster.Snapshot, n *cluster.Node) bool {
	wasHeard := d.sessions[n.ID] != nil || !d.heard[n.ID].IsZero()
	hasNotReturned := d.followsOutage && !wasHeard && n.Status.State == swarm.NodeStateReady
	return n.Rebooting || hasNotReturned && storesReboot(snap, n.ID)
}
