package dispatcher

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// minOutage is how long the cluster must have had no leader for that to count as an outage, not a slow election.
const minOutage = 15 * time.Second

// mayStillBootLocked reports whether a node that sends no heartbeats has yet to return from an outage of the whole
// cluster, and so is expected back soon ([cluster.Node.Restarting]). A stopping daemon normally announces its restart
// to the leader. If all machines reboot at once, no leader hears these announcements, and some boot more slowly than
// the managers.
func (d *Dispatcher) mayStillBootLocked(n *cluster.Node) bool {
	wasHeard := d.sessions[n.ID] != nil || !d.heard[n.ID].IsZero()
	return d.followsOutage && !wasHeard && n.Status.State == swarm.NodeStateReady
}
