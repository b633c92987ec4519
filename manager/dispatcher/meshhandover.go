package dispatcher

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// A handover is the planned replacement or move of a service's only replica, or of all its replicas at once. Until a
// successor listens, clients wait instead of failing, for at most protocol.HandoverLimit. Three flags in the service's
// routing table entry tell the nodes what to do:
//
//   - Handover: the reverse proxy holds HTTP requests to the service's domains.
//   - Hold: new TCP connections are held instead of refused.
//   - Queue: no replica is serving, so nodes also queue the SYNs of held connections (ingress/internal/synqueue).

// dependsOnHandover reports whether a handover could change the service's routing table entry: the service has domains,
// no replica is serving, or an update is under way with one serving replica.
func (s *meshService) dependsOnHandover() bool {
	return len(s.domains.list) > 0 || s.noneServing || s.serving == 1 && isUpdating(s.obj)
}

func isUpdating(svc *cluster.Service) bool {
	return svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStateUpdating
}

// addHandover sets the entry's Handover, Hold and Queue flags if the service is in a handover.
func (s *meshService) addHandover(entry *protocol.MeshService, snap *cluster.Snapshot) {
	if !s.dependsOnHandover() || !inHandover(snap, s.obj, s.serving) {
		return
	}
	entry.Handover = len(s.domains.list) > 0
	// The snapshot may be ahead of the replicas. The hold must not end before the successor is in the table.
	for _, r := range s.replicas {
		if r.task.Running() && !monitored(s.obj, r.task) {
			return
		}
	}
	// A refusal sends the clients of a replicated store to its other members.
	entry.Hold = len(s.store) == 0
	entry.Queue = entry.Hold && s.serving == 0
}

// monitored reports whether an update still watches its new replica. If that replica listens and then crashes, it stays
// in the table until its node has reported the exit, so the hold must be in place already.
func monitored(svc *cluster.Service, t *cluster.Task) bool {
	return isUpdating(svc) && t.SpecVersion == svc.SpecVersion
}

// inHandover reports whether the cluster has chosen to replace or move every replica of a service. With several, that
// matters only while none is serving, as when one node had them all and is drained.
func inHandover(snap *cluster.Snapshot, svc *cluster.Service, serving int) bool {
	slots, planned := map[string]bool{}, map[string]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		if !t.Wanted() || t.OneOff != nil {
			continue
		}
		if slots[t.SlotName()] = true; plannedSuccessor(snap, t) {
			planned[t.SlotName()] = true
		}
		if len(slots) > 1 && (serving > 0 || t.Replaces == "") {
			return false
		}
	}
	if len(slots) > 1 {
		return len(planned) == len(slots)
	}
	return len(planned) == 1 || mayRollBack(snap, svc)
}

// mayRollBack reports whether an update of a service's only replica is so recent that a rollback may still follow a
// crash. It compares stored times only, so that every leader computes the same table. If no task changes any more, the
// nodes end the wait by their own clocks.
func mayRollBack(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if mode := svc.Spec.Mode.Replicated; mode == nil || mode.Replicas != nil && *mode.Replicas != 1 {
		return false
	}
	status := cmp.Or(svc.UpdateStatus, &swarm.UpdateStatus{})
	began := *cmp.Or(status.StartedAt, &svc.UpdatedAt)
	lastChange := svc.UpdatedAt
	var newest *cluster.Task
	for t := range snap.TasksOfService(svc.ID) {
		if t.OneOff != nil {
			continue
		}
		if newest == nil || t.SpecVersion.Index > newest.SpecVersion.Index {
			newest = t
		}
		if t.UpdatedAt.After(lastChange) {
			lastChange = t.UpdatedAt
		}
		if t.SpecVersion != svc.SpecVersion && t.Status.State == swarm.TaskStateShutdown && t.UpdatedAt.After(began) {
			began = t.UpdatedAt // the old replica has served during the image's pull
		}
	}
	if newest == nil || wallclock.Age(began, lastChange) >= protocol.HandoverLimit {
		return false
	}
	switch status.State {
	case swarm.UpdateStateUpdating, swarm.UpdateStatePaused, swarm.UpdateStateRollbackStarted:
		return true
	case "": // a stack's rollback stores a spec, which has no status until the orchestrator has seen it
		outdated, _ := newest.Differs(svc)
		return outdated
	}
	return false
}

// plannedSuccessor reports whether a task takes over from one that has not failed, and can start: it is not
// unschedulable, delayed or on a node that is down.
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
