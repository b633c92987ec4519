package dispatcher

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// inHandover returns [protocol.MeshService.Handover] for a service with domains.
func inHandover(snap *cluster.Snapshot, serviceID string) (found bool) {
	slot := ""
	for t := range snap.TasksOfService(serviceID) {
		if !t.Wanted() || t.OneOff != nil {
			continue
		}
		if slot != "" && slot != t.SlotName() {
			return false
		}
		slot, found = t.SlotName(), found || plannedSuccessor(snap, t)
	}
	return found
}

// plannedSuccessor reports whether a task takes over from one that has not failed, and nothing is in its way.
func plannedSuccessor(snap *cluster.Snapshot, t *cluster.Task) bool {
	alive := func(t *cluster.Task) bool {
		n := snap.Node(t.NodeID)
		return !cluster.Terminal(t.Status.State) && (n == nil || n.Status.State != swarm.NodeStateDown)
	}
	noPlace := t.NodeID == "" && t.Status.Err != "" && statuscode.CauseOf(t) != cluster.CauseVolumeMoving
	if t.Replaces == "" || !alive(t) || noPlace || t.StartAfter.After(t.CreatedAt) { // only a failure causes a delay
		return false
	}
	// An update sets no StartAfter, and may repair a replica that has failed. A drain or a volume's move sets one.
	old := snap.Task(t.Replaces)
	return t.StartAfter.IsZero() || old == nil || alive(old) || old.Status.State == swarm.TaskStateShutdown
}
