package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A one-off task runs a single command with a service's spec ('miniswarm service run'). It is detached if no CLI
// command waits for its result.

// reconcileOneOff places or stops the task of a one-off command. Such a task is not a replica, and nothing replaces it.
func reconcileOneOff(tx *draft, pc *placer, t *cluster.Task) {
	svc, n := tx.snap.Service(t.Owner()), tx.nodes[t.NodeID]
	until, waits := tx.waitsForNode(t)
	tx.timers.set(timerKey{t.ID, wholeService}, until) // it marks nothing, because each pass checks all one-off tasks
	switch {
	case waits:
	case isOrphanedOneOff(t, n):
		tx.setStatus(t, swarm.TaskStateOrphaned, t.Status.Message, "the node is down or was removed")
	case svc == nil || t.DesiredState == swarm.TaskStateRemove:
		if tx.discard(t) && !cluster.Terminal(t.Status.State) {
			recordOneOffStop(tx, t, "the service was removed")
		}
	case !t.Wanted() || cluster.Terminal(t.Status.State):
		tx.shutdown(t)
	case unassigned(t):
		placeOneOff(tx, pc, svc, t)
	case n.obj.Spec.Availability == swarm.NodeAvailabilityDrain:
		recordOneOffStop(tx, tx.shutdown(t), "the node was drained")
	case tx.barred(t) != "":
		recordOneOffStop(tx, tx.shutdown(t), tx.barred(t))
	}
}

// isOrphanedOneOff reports whether a one-off task is given up because its node n is down or was removed.
func isOrphanedOneOff(t *cluster.Task, n *node) bool {
	if !t.Live() || !n.lost() {
		return false
	}
	// The waiting CLI command cannot reach it any more. The result of a detached task counts when the node is back.
	return n.obj == nil || !t.OneOff.Detached
}

// recordOneOffStop keeps the reason, because no command waits for a detached task that could print it.
func recordOneOffStop(tx *draft, t *cluster.Task, why string) {
	reason := "the one-off task is stopped: " + why
	tx.record(Decision{Kind: ScaleDown, ServiceID: t.Owner(), Tasks: []string{t.ID}, Reason: reason})
}

// placeOneOff sends a one-off task where the replica of its slot would go. If the volumes leave a choice, it prefers
// the node on which that slot has started last, which has the image and the paths of bind mounts.
func placeOneOff(tx *draft, pc *placer, svc *cluster.Service, t *cluster.Task) {
	slot := slices.Collect(tx.snap.TasksOfSlot(svc.ID, t.Slot))
	last := &cluster.Task{}
	for _, old := range slot {
		if old.Status.ContainerStatus != nil && old.CreatedAt.After(last.CreatedAt) {
			last = old
		}
	}
	replica := *t
	replica.Labels = volumeplace.Labels(tx.snap, svc, t, slot)
	v := tx.volumes.Decide(tx.snap, svc, &replica)
	if g, isMember := volumeplace.GroupOf(&svc.Spec); isMember && v.Prefer == "" {
		v.Prefer = volumeplace.TaskNode(tx.snap, plannedTasks(tx, tx.volumes.Members(tx.snap, g.GroupID)))
	}
	asJob := &service{id: svc.ID, obj: svc, mode: replicatedJob} // whatever the service's mode, any node may do
	pc.scheduleOne(asJob, t, v, cmp.Or(v.Prefer, last.NodeID), nil)
}
