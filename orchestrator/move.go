package orchestrator

import (
	"cmp"
	"maps"
	"math"

	"github.com/miniswarm/miniswarm/cluster"
)

// A rebalance marks running tasks with cluster.LabelMoveTo (rebalance.go). This file carries the moves out:
// start-first, with the parallelism and the delay of the service's updates.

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
func (x *pass) cancelFailedMoves(s *service, stored []*cluster.Task) {
	for _, t := range stored {
		if t = x.planned(t); t == nil || !moved(t) || !t.Wanted() {
			continue
		}
		if why := x.stopReason(t); why != "" || unassigned(t) {
			failure := s.obj.Spec.Name + "." + t.SlotName() + " does not run on its new node"
			if old := x.task(t.Replaces); old != nil && old.Running() && x.stopReason(old) == "" {
				failure += " (its old task still runs on " + hostname(x.node(old.NodeID)) + ")"
			}
			x.cancelMoves(s, failure+": "+cmp.Or(why, t.Status.Err))
		}
	}
}

// cancelMoves replaces the marks of the service's tasks by the reason.
func (x *pass) cancelMoves(s *service, why string) {
	if x.movesCanceled == s {
		return
	}
	x.movesCanceled = s
	for t := range x.snap.TasksOfService(s.id) {
		if t = x.planned(t); t == nil || !toBeMoved(t) {
			continue
		}
		p := x.patchOf(t)
		p.task.Labels, p.whole = relabeled(t.Labels, cluster.LabelMoveTo, cluster.LabelMoveError, why), true
		x.recordFor(Moving, s, t.ID, "all remaining moves of the service were canceled because "+why+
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
func (x *pass) advanceMoves(s *service) {
	if s.toMove.Len() == 0 {
		return
	}
	if x.serviceCopies[s] != nil || s.updating() || paused(s.obj) || s.volume != "" {
		x.cancelMoves(s, "the service was updated")
		return
	}
	config := updateConfig(s)
	workers := cmp.Or(int(min(config.Parallelism, math.MaxInt32)), math.MaxInt32) - s.replacing.Len()
	wake := noTime
	for _, since := range s.movedAt {
		if end := x.clampTime(since).Add(config.Delay); x.now.Before(end) {
			workers--
			if wake.IsZero() || end.Before(wake) {
				wake = end
			}
		}
	}
	x.timers.set(timerKey{s.id, wholeService}, wake)
	for num := s.toMove.Next(0); num >= 0 && workers > 0; num = s.toMove.Next(num + 1) {
		if _, begun := s.handovers[num]; begun {
			continue
		}
		for old := range x.snap.TasksOfSlot(s.id, num) {
			if old = x.planned(old); old != nil && toBeMoved(old) {
				x.startMove(s, old)
				workers--
			}
		}
	}
}

func (x *pass) startMove(s *service, old *cluster.Task) {
	t := x.newTask(s, old.Slot)
	t.Replaces = old.ID
	t.Labels = map[string]string{cluster.LabelMovedTo: old.Labels[cluster.LabelMoveTo]}
	x.recordFor(Moving, s, t.ID, "replaces a task on "+hostname(x.nodes[old.NodeID])+" to even out the cluster")
	s.handovers[old.Slot] = handover{old.ID, t.ID}
	s.dirty[old.Slot] = struct{}{}
}
