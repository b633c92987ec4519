package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// A replacement waits for the graceful shutdown of the earlier tasks in its slot. This file decides for how long.

// allowsOverlap reports whether the user lets two versions of a replica run at once. If updates may, so may the
// rollback of one.
func (s *service) allowsOverlap() bool {
	if s.startsFirst() {
		return true
	}
	update := s.obj.Spec.UpdateConfig
	return update != nil && update.Order == swarm.UpdateOrderStartFirst
}

// predecessors returns the tasks that should stop before the held-back task t starts. That is not only the one that it
// replaces: after a second update or a rollback, an earlier one may still be in its grace period. Nothing waits for a
// task on a node that is down.
func predecessors(tx *draft, sl *slot, t *cluster.Task) (running []*cluster.Task) {
	if before := tx.task(t.Replaces); before != nil && tx.mayBeRunning(before) {
		running = append(running, before)
	}
	if sl.allowsOverlap() {
		return running
	}
	for _, old := range sl.tasks {
		if old.ID == t.Replaces || old.Wanted() {
			continue
		}
		if tx.mayBeRunning(old) && mayHaveStarted(old) {
			running = append(running, old)
		}
	}
	return running
}

// followHistory makes the new task of a slot wait until the slot's stored tasks have stopped.
func followHistory(tx *draft, s *service, t *cluster.Task, stored []*cluster.Task) {
	waits := !s.mode.job() || tx.now.Before(earlierRunDeadline(tx, s))
	for _, old := range stored {
		if old = tx.planned(old); old != nil && tx.mayBeRunning(old) && waits {
			holdBack(t, old)
		}
	}
	retryAfterPartialCommit(tx, s, t, stored)
	s.dirty[t.Slot] = struct{}{} // reconcile the slot when the task is committed
}

// awaitStop reports whether t keeps waiting for its predecessor old, and wakes the slot when that wait ends. No time
// proves that a container has stopped: its node may be busy, and a restarted agent begins the grace period again.
func awaitStop(tx *draft, sl *slot, t, old *cluster.Task) bool {
	mixesVersions := sl.diffOf(old).different != sl.diffOf(t).different && mayHaveStarted(old)
	if old.Wanted() {
		return true // the timeout begins with the order to stop
	}
	if inherits(t, old) {
		return true // t may need the host port, the resources or the volume of old
	}
	if mixesVersions && !sl.allowsOverlap() {
		return true // with stop-first, two versions of a replica must not run at once
	}
	isOnlyWriter := replicadata.IsSingle(sl.obj) && mayWriteToHost(old)
	if (moved(t) || isOnlyWriter) && !sl.allowsOverlap() {
		return true // a rebalance is not urgent, and a path that nodes share must not get a second writer
	}
	deadline := stopOrdered(tx, t, old).Add(stopLimit(tx, sl.service, &old.Spec))
	if statuscode.CauseOf(old) == cluster.CauseStopping && old.Spec.ContainerSpec.StopGracePeriod == nil {
		deadline = deadline.Add(cluster.WorkerGrace) // its node responds, and may have chosen this grace period
	}
	if !tx.now.Before(deadline) {
		return false
	}
	sl.wakeAt(deadline)
	return true
}

// stopLimit returns how long a task may take to stop before it counts as hung.
func stopLimit(tx *draft, s *service, spec *swarm.TaskSpec) time.Duration {
	limit := tx.stopTimeout + domain.FinishTime(s.obj.Spec.Labels)
	if c := spec.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		return max(limit, *c.StopGracePeriod, limit+*c.StopGracePeriod) // the sum may overflow
	}
	return limit
}

// stopOrdered returns the time from which t waits for the task before it to stop. An update gives that order only when
// t is READY and the update is not paused, which may be long after t was created.
func stopOrdered(tx *draft, t, before *cluster.Task) time.Time {
	since := t.CreatedAt
	if shareAddress(t, before) && t.StartAfter.After(since) {
		since = t.StartAfter // see awaitedNodeOf
	}
	switch stored := tx.snap.Task(before.ID); {
	case stored.Wanted():
		return tx.now
	case t.Replaces != before.ID, t.SpecVersion != before.SpecVersion && stored.UpdatedAt.After(since):
		return tx.clampTime(stored.UpdatedAt)
	}
	return tx.clampTime(since)
}

// cutWorkNotice is how long the record of a removed replica stays if its shutdown has cut work.
const cutWorkNotice = 30 * time.Second

// showsCutWork reports whether the record of a removed replica stays for now, so that the command that has removed it
// can read its last status. It wakes the slot when that time ends.
func showsCutWork(tx *draft, sl *slot, t *cluster.Task) bool {
	if t.Details == nil || t.Details.Cause != cluster.CauseWorkCut {
		return false
	}
	until := tx.clampTime(t.ReportedAt()).Add(cutWorkNotice)
	if !tx.now.Before(until) {
		return false
	}
	sl.wakeAt(until)
	return true
}
