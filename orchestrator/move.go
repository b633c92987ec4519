package orchestrator

import (
	"cmp"
	"maps"
	"math"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file carries out the moves of a rebalance, which marks running tasks with cluster.LabelMoveTo (rebalance.go).
// Moves have the order, the parallelism and the delay of the service's updates.

// moved reports whether a rebalance created the task.
func moved(t *cluster.Task) bool { return t.Labels[cluster.LabelMovedTo] != "" }

// toBeMoved reports whether the task runs and is marked for a move.
func toBeMoved(t *cluster.Task) bool { return t.Labels[cluster.LabelMoveTo] != "" && t.Running() }

// relabeled returns a copy of labels without the key remove and with the key set.
func relabeled(labels map[string]string, remove, set, value string) map[string]string {
	out := make(map[string]string, len(labels)+1)
	maps.Copy(out, labels)
	delete(out, remove)
	out[set] = value
	return out
}

// cancelFailedMoves cancels the service's remaining moves if the slot has a moved task that has ended or has no node.
// A rebalance is never worth a second failure.
func cancelFailedMoves(tx *draft, s *service, stored []*cluster.Task) {
	for _, t := range stored {
		if t = tx.planned(t); t == nil || !moved(t) || !t.Wanted() {
			continue
		}
		if why := tx.stopReason(t); why != "" || unassigned(t) {
			failure := s.obj.Spec.Name + "." + t.SlotName() + " does not run on its new node"
			if old := tx.task(t.Replaces); old != nil && old.Running() && tx.stopReason(old) == "" {
				failure += " (its old task still runs on " + hostname(tx.node(old.NodeID)) + ")"
			}
			cancelMoves(tx, s, failure+": "+cmp.Or(why, t.Status.Err))
		}
	}
}

// cancelMoves replaces the marks of the service's tasks by the reason.
func cancelMoves(tx *draft, s *service, why string) {
	if tx.movesCanceled == s {
		return
	}
	tx.movesCanceled = s
	for t := range tx.snap.TasksOfService(s.id) {
		if t = tx.planned(t); t == nil || !toBeMoved(t) {
			continue
		}
		p := tx.patchOf(t)
		p.task.Labels, p.whole = relabeled(t.Labels, cluster.LabelMoveTo, cluster.LabelMoveError, why), true
		tx.recordFor(Moving, s, t.ID, "all remaining moves of the service were canceled because "+why+
			"; to try again, run 'miniswarm rebalance'")
		s.toMove.Put(t.Slot, false)
		s.dirty[t.Slot] = struct{}{}
	}
}

// recordMove records whether the slot is to be moved, and since when a moved task runs.
func (sl *slot) recordMove() {
	for _, t := range sl.tasks {
		if toBeMoved(t) {
			sl.toMove.Put(sl.num, true)
		}
		if moved(t) && t.Running() {
			sl.movedAt[sl.num] = statusTime(t)
		}
	}
}

// advanceMoves starts the next moves of a service.
func advanceMoves(tx *draft, s *service) {
	if s.toMove.Len() == 0 {
		return
	}
	if !mayMove(tx, s) {
		cancelMoves(tx, s, "the service was updated")
		return
	}
	config := updateConfig(s)
	workers := cmp.Or(int(min(config.Parallelism, math.MaxInt32)), math.MaxInt32) - s.replacing.Len()
	wake := noTime
	for _, since := range s.movedAt {
		if end := tx.clampTime(since).Add(config.Delay); tx.now.Before(end) {
			workers--
			wake = earlier(wake, end)
		}
	}
	tx.timers.set(timerKey{s.id, wholeService}, wake)
	for num := s.toMove.Next(0); num >= 0 && workers > 0; num = s.toMove.Next(num + 1) {
		if _, begun := s.handovers[num]; begun {
			continue
		}
		for old := range tx.snap.TasksOfSlot(s.id, num) {
			if old = tx.planned(old); old != nil && toBeMoved(old) {
				startMove(tx, s, old)
				workers--
			}
		}
	}
}

// mayMove reports whether a rebalance may go on moving the service's tasks.
func mayMove(tx *draft, s *service) bool {
	changedInThisPass := tx.serviceCopies[s] != nil
	if changedInThisPass || s.updating() || paused(s.obj) {
		return false // a move would give a slot the new spec, which is for the update to decide
	}
	// A local volume or a placement group ties the tasks to their nodes.
	return s.volume == "" && !s.inGroup()
}

func startMove(tx *draft, s *service, old *cluster.Task) {
	t := tx.newTask(s, old.Slot)
	if t.Replaces = old.ID; !s.startsFirst() {
		holdBack(t, old)
	}
	t.Labels = map[string]string{cluster.LabelMovedTo: old.Labels[cluster.LabelMoveTo]}
	tx.recordFor(Moving, s, t.ID, "replaces a task on "+hostname(tx.nodes[old.NodeID])+" to even out the cluster")
	s.handovers[old.Slot] = handover{old.ID, t.ID}
	s.dirty[old.Slot] = struct{}{}
}
