package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// orphanAfter is how long the tasks of a node that is down are assumed to exist (swarm-semantics.md, 6.6). Most are
// replaced long before. After that time their resources are free again, and global jobs stop waiting for the node.
const orphanAfter = 24 * time.Hour

// setOrphanTimer makes a pass look at the node when it has been down for orphanAfter. Timers of nodes have no service.
func (p *Planner) setOrphanTimer(n *node) {
	at := noTime
	if n.obj != nil && n.tasks > 0 && !n.obj.DownSince.IsZero() {
		at = n.obj.DownSince.Add(orphanAfter)
	}
	p.clock.timers.set(timerKey{slot: n.num}, at)
}

// orphanTasksOf gives up the tasks of nodes that have been down for orphanAfter.
func (x *pass) orphanTasksOf(lost []*node) {
	for _, n := range lost {
		before := x.tx.changes
		for t := range x.tx.snap.TasksOfNode(n.id) {
			if t.Live() {
				x.tx.setStatus(t, swarm.TaskStateOrphaned, t.Status.Message, t.Status.Err)
			}
		}
		if x.tx.changes != before {
			x.setOrphanTimer(n) // check again until the change is committed
		}
	}
}
