package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// The tasks of a node that is down are told to stop, and their replacements start wherever they can. But the node may
// only be unreachable, and then it does not receive that order. If it returns before a replacement has found a node,
// the order is taken back: to stop a healthy container and start an equal one in its place would gain nothing.
//
// Because the order is given first and revoked later, a task in an unknown state never counts as running, and no rule
// has to predict whether a replica can start elsewhere. No new field is stored, so a leader of an older version simply
// restarts the task.

// Resume returns the changes that let the tasks of a node that is down continue. running has the ids of the tasks that
// the node still runs. The changes belong into the transaction that marks the node as Ready, because the node must not
// receive the order to stop. They conflict with any change that gives a replacement its node.
func Resume(snap *cluster.Snapshot, nodeID string, running []string) (changes []cluster.Change) {
	for t := range snap.TasksOfNode(nodeID) {
		if !slices.Contains(running, t.ID) {
			continue
		}
		waiting, ok := resumable(snap, t)
		if !ok {
			continue
		}
		resumed := *t
		resumed.DesiredState = swarm.TaskStateRunning
		changes = append(changes, cluster.UpdateOf(&resumed))
		for _, next := range waiting {
			changes = append(changes, cluster.RemoveSeen(next))
		}
	}
	return changes
}

// Kept reports whether the task is on a node that is down, and is expected to continue if the node returns with it.
func Kept(snap *cluster.Snapshot, t *cluster.Task) bool {
	if !t.Wanted() {
		_, ok := resumable(snap, t)
		return ok
	}
	// The next pass finds out whether the task can start elsewhere. Most tasks obviously can.
	s := snap.Service(t.ServiceID)
	if s == nil || !isDown(snap.Node(t.NodeID)) {
		return false
	}
	return !modeOf(s).job() && mayBeTiedToNode(snap, s)
}

// mayBeTiedToNode reports whether the tasks of a service may be unable to start on any node but their present one.
func mayBeTiedToNode(snap *cluster.Snapshot, s *cluster.Service) bool {
	if modeOf(s) == global {
		return true
	}
	return volumeplace.Pinned(snap, s) || volumeplace.InGroup(s) || len(constraints(s)) > 0
}

func isDown(n *cluster.Node) bool { return n != nil && n.Status.State == swarm.NodeStateDown }

// resumable reports whether its unreachable node is the only reason for a task to stop, and whether no other task
// has taken its place. It returns the replacements that wait for a node.
func resumable(snap *cluster.Snapshot, t *cluster.Task) (waiting []*cluster.Task, ok bool) {
	s, n := snap.Service(t.ServiceID), snap.Node(t.NodeID)
	isStopping := t.DesiredState == swarm.TaskStateShutdown && t.Live()
	if !isStopping || s == nil || modeOf(s).job() {
		return nil, false
	}
	if !isDown(n) || !belongsOn(snap, t, s, n) {
		return nil, false
	}
	slot := snap.TasksOfSlot(s.ID, t.Slot)
	if modeOf(s) == global {
		slot = snap.TasksOfNode(n.ID)
	}
	elsewhere := func(o *cluster.Task) bool { return o.NodeID != "" && o.NodeID != n.ID }
	for o := range slot {
		switch {
		case o.ID == t.ID || o.ServiceID != s.ID:
		case unassigned(o):
			// If the task before it is gone from the history, that one may have run elsewhere.
			if before := snap.Task(o.Replaces); before == nil || elsewhere(before) {
				return nil, false
			}
			waiting = append(waiting, o)
		case o.Wanted():
			return nil, false
		case o.Replaces == t.ID || tasktime.Compare(&o.Task, &t.Task) > 0:
			// A failed update leaves newer tasks on the same node, which have ended or never started.
			if elsewhere(o) || o.Status.State == swarm.TaskStateStarting || o.Status.State == swarm.TaskStateRunning {
				return nil, false
			}
		}
	}
	return waiting, true
}

// belongsOn reports whether the task would stay on its node if the node were Ready.
func belongsOn(snap *cluster.Snapshot, t *cluster.Task, s *cluster.Service, n *cluster.Node) bool {
	if n.Spec.Availability == swarm.NodeAvailabilityDrain {
		return false
	}
	if diffSpec(t, s).different && !paused(s) {
		return false // the update would replace it
	}
	rules, _ := scheduler.ParseConstraints(constraints(s)) // constraints that do not parse exclude no node
	if slices.ContainsFunc(rules, func(c scheduler.Constraint) bool { return !c.Matches(n) }) {
		return false
	}
	barred, _ := volumeplace.Barred(snap, t, n.ID)
	return t.Spec.ContainerSpec != nil && barred == ""
}
