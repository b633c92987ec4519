package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Most tasks of a node that is down are told to stop at once (resume.go). This file has those that wait for the node
// instead: their containers are known to run, or giving them up would start no replacement and only fail a command.

// returnGrace is how long a task that is never restarted waits for its node.
const returnGrace = time.Minute

func neverRestarts(t *cluster.Task) bool {
	policy := t.Spec.RestartPolicy
	return policy != nil && policy.Condition == swarm.RestartPolicyConditionNone
}

func isStartingOrRunning(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateStarting || t.Status.State == swarm.TaskStateRunning
}

// mayWaitForNode is [draft.waitsForNode] without the time limit.
func mayWaitForNode(snap *cluster.Snapshot, t *cluster.Task) bool {
	s, n := snap.Service(t.Owner()), snap.Node(t.NodeID)
	if s == nil || !isDown(n) || !t.Wanted() || !isStartingOrRunning(t) {
		return false
	}
	if n.DaemonStopped() {
		return !mustVacate(snap, t, n) // an update replaces it like any running task, and so can still fail safely
	}
	return neverRestarts(t) && belongsOn(snap, t, s, n)
}

// waitsForNode reports whether a task stays wanted although its node is down, and until when. The time is zero if the
// dispatcher ends the wait.
func (tx *draft) waitsForNode(t *cluster.Task) (until time.Time, waits bool) {
	n := tx.nodes[t.NodeID]
	if !n.lost() || !mayWaitForNode(tx.snap, t) {
		return noTime, false
	}
	if n.obj.DaemonStopped() {
		return noTime, true
	}
	if until = tx.clampTime(n.obj.DownSince).Add(returnGrace); tx.now.Before(until) {
		return until, true
	}
	return noTime, false
}

// endWaitForNode makes the tasks of a slot stop waiting for their nodes in time.
func endWaitForNode(tx *draft, sl *slot) {
	for _, t := range sl.tasks {
		if until, _ := tx.waitsForNode(t); !until.IsZero() {
			sl.wakeAt(until)
		}
	}
}

// StopDue reports whether the next pass tells a task to stop because its node is down.
func StopDue(snap *cluster.Snapshot, t *cluster.Task) bool {
	return t.Wanted() && Kept(snap, t) && !mayWaitForNode(snap, t)
}
