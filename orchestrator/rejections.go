package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A node rejects a task that it cannot prepare. The cause is often local to the node, such as a full disk. The
// scheduler, like Swarm's, ranks a node last only after five failures, and by then a CLI command that waits for the
// service has given up. So the replica tries other nodes earlier.

// rejectionLimit is the number of consecutive rejections after which a replica avoids their nodes. A single one may be
// transient, and is no reason to spread the replicas less evenly.
const rejectionLimit = 2

// maxLookBack bounds the search in a task history without a limit.
const maxLookBack = 16

// rejectingNodes returns the nodes that the task should avoid, because they have rejected the attempts before it.
func rejectingNodes(tx *draft, t *cluster.Task) (nodes []string) {
	for old := tx.snap.Task(t.Replaces); old != nil && len(nodes) < maxLookBack; old = tx.snap.Task(old.Replaces) {
		rejected := old.Status.State == swarm.TaskStateRejected && statuscode.CauseOf(old) != cluster.CauseEvicted
		if !rejected || old.SpecVersion != t.SpecVersion {
			break
		}
		nodes = append(nodes, old.NodeID)
	}
	if len(nodes) < rejectionLimit {
		return nil
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// nodesToAvoid returns the nodes that get the task only if they have its data, or if no other node fits.
func nodesToAvoid(tx *draft, s *service, t *cluster.Task) []string {
	return append(rejectingNodes(tx, t), nodesThatFailedToPull(tx, s, t.Slot)...)
}

// placeExcept books the best node for the task as if some nodes were paused. Constraints would do the same, but the
// scheduler would check all nodes again for each task.
func (pc *placer) placeExcept(t *cluster.Task, nodes []string) scheduler.Result {
	for _, id := range nodes {
		if n := pc.tx.nodes[id]; !n.lost() {
			paused := *n.obj
			paused.Spec.Availability = swarm.NodeAvailabilityPause
			pc.tx.accounts.SetNode(&paused)
			defer pc.tx.accounts.SetNode(n.obj)
		}
	}
	return pc.tx.accounts.Place(scheduler.Group{Task: t, N: 1}, pc.tx.now)
}
