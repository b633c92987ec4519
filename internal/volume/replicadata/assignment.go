package replicadata

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// ForNode returns a task with the labels that the leader adds for its node, if its service keeps its data.
func ForNode(snap *cluster.Snapshot, t *cluster.Task) *cluster.Task {
	if !Kept(snap, snap.Service(t.ServiceID)) {
		return t
	}
	out := *t
	out.Labels = maps.Collect(maps.All(t.Labels)) // never nil
	out.Labels[LabelStart] = Fresh
	for _, o := range SlotOf(snap, snap.Service(t.ServiceID), t.Slot, t.NodeID) {
		if isPredecessor := o.ID != t.ID && o.NodeID == t.NodeID; isPredecessor && !Stale(o) {
			out.Labels[LabelStart] = Inherit
		}
	}
	if !IsOnlyReplica(snap, t) {
		out.Labels[LabelOneOfSeveral] = "true"
	}
	return &out
}

// IsOnlyReplica reports whether a task's data has no counterpart in another replica. Nobody can tell for a global
// service, which may run on one node.
func IsOnlyReplica(snap *cluster.Snapshot, t *cluster.Task) bool {
	s := snap.Service(t.ServiceID)
	switch {
	case s == nil:
		return false
	case !IsSingle(s):
		return s.Spec.Mode.Global != nil
	}
	for o := range snap.TasksOfService(s.ID) { // the replicas that a service is scaled down from end later
		isCounterpart := o.Wanted() || t.DesiredState == swarm.TaskStateRemove
		if o.Slot != t.Slot && isCounterpart {
			return false
		}
	}
	return true
}

// IsAssignedAlone reports whether a task, as a node got it, may be its service's only replica.
func IsAssignedAlone(t *cluster.Task) bool {
	return t.Wanted() && t.Labels[LabelStart] != "" && t.Labels[LabelOneOfSeveral] == ""
}
