package volumeplace

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// A replica volume is an anonymous volume or a writable uploaded file (package replicadata). Unlike a named volume, it
// pins only a single replica, and only once that has written to it. This file has those differences.

// Pinned reports whether a service's replicas wait for their nodes, because of named volumes or replica volumes.
func Pinned(snap *cluster.Snapshot, s *cluster.Service) bool {
	if Stays(s) {
		return true
	}
	return replicadata.Waits(snap, s) && len(Pins(snap, s, Next(snap, s, SingleSlot(snap, s)))) > 0
}

// SingleSlot returns the slot that a service with at most one replica uses, or will use when it is scaled up.
func SingleSlot(snap *cluster.Snapshot, s *cluster.Service) int {
	slot := 0
	for t := range snap.TasksOfService(s.ID) { // in the order of their slots
		if t.Wanted() {
			return t.Slot
		}
		if slot == 0 && replicadata.Holds(t) && replicadata.Kept(snap, s) {
			slot = t.Slot
		}
	}
	return max(slot, 1)
}

// Pins returns the names of the volumes for which a task waits, without those that depend on the node.
func Pins(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) (names []string) {
	for _, v := range volumesOf(t, nil) {
		if v.pins(snap, s, t) {
			names = append(names, v.name)
		}
	}
	return names
}

func (v volume) pins(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) bool {
	switch {
	case v.kind == named:
		return Stays(s)
	case !v.mayHaveData(snap, t) || !replicadata.Waits(snap, s):
		return false // host data is pinned by a placement group
	case gaveUp(t) && t.NodeID == "":
		return slices.ContainsFunc(snap.VolumeNodes(v.name), func(id string) bool { return !isAway(snap.Node(id)) })
	}
	return true
}

// mayHaveData reports whether a replica volume is worth waiting for.
//
// Stored by 0.7: tasks list no writes. Their node gets no new tasks until it is upgraded, so without a pin a crash
// would start the replica elsewhere, and the node would delete the data.
func (v volume) mayHaveData(snap *cluster.Snapshot, t *cluster.Task) bool {
	home := snap.Node(replicadata.Home(t))
	isUnreported := v.kind == ofReplica && !isAway(home) && !replicadata.AreNamedOn(home)
	return v.hasData || isUnreported
}

// isAway reports whether a node is removed, down or drained.
func isAway(n *cluster.Node) bool {
	return n == nil || n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain
}

// HowToStartEmpty continues the reason why a task waits for a node. It returns "" unless the task is pending for
// nothing but replica volumes on a node that is away.
func HowToStartEmpty(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) string {
	names, node := awaitedBy(snap, s, t), replicadata.NodeOf(snap, t)
	if t.NodeID != "" || Stays(s) || len(names) == 0 || !isAway(snap.Node(node)) {
		return ""
	}
	return fmt.Sprintf("; to give up the data, run %s; if it is only a cache, add %s: \"false\" to deploy.labels",
		GiveUpCommand(snap, Place{names[0], node}), cluster.LabelStayWithVolumes)
}

// movedReplicaVolumes returns the available node to which a person has moved the task's replica volumes, or "".
func movedReplicaVolumes(snap *cluster.Snapshot, t *cluster.Task) string {
	wasMoved := func(v replicadata.Volume) bool { return snap.Volume(v.Name) != nil }
	node := replicadata.NodeOf(snap, t)
	if !slices.ContainsFunc(replicadata.Volumes(t), wasMoved) || isAway(snap.Node(node)) {
		return ""
	}
	return node
}

// writtenNames returns the names of the replica volumes to which a task has written.
func writtenNames(t *cluster.Task) (names []string) {
	for _, v := range replicadata.Volumes(t) {
		if v.Written {
			names = append(names, v.Name)
		}
	}
	return names
}

const howToReturn = "'miniswarm doctor' then says how to return to it"

// failingOver names the replicas that leave their replica volumes behind if a node is drained.
func failingOver(snap *cluster.Snapshot, n *cluster.Node) (warnings []string) {
	for t := range snap.TasksOfNode(n.ID) {
		s, names := snap.Service(t.ServiceID), writtenNames(t)
		if len(names) == 0 || !t.Wanted() || !replicadata.Kept(snap, s) {
			continue
		}
		if !isGlobal(&s.Spec) && !Pinned(snap, s) && replicadata.NodeOf(snap, t) == n.ID {
			warnings = append(warnings, fmt.Sprintf("without --move-volumes, %s starts empty on another node, and "+
				"its data stays on %s as the outdated volume %s; %s",
				replicaName(s, t.Slot), nodeName(snap, n.ID), list(names), howToReturn))
		}
	}
	return warnings
}

// scaledDown says what becomes of the replica volumes of the replicas that an update removes.
func scaledDown(snap *cluster.Snapshot, old, s *cluster.Service) []string {
	if old == nil {
		return nil
	}
	from, to := Concurrency(&old.Spec), Concurrency(&s.Spec)
	if to >= from || from == 1 {
		return nil
	}
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && len(writtenNames(t)) > 0 {
			return []string{fmt.Sprintf("what the removed replicas of %s wrote to %s stays in outdated volumes (%s); %s",
				s.Spec.Name, t.Labels[replicadata.LabelWritten], replicadata.HowLongKept, howToReturn)}
		}
	}
	return nil
}
