package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// That one node cannot pull an image says nothing about the new version. So an update repeats such a task, on another
// node if its data and constraints allow that, and only the last attempt counts. This is no restart: nothing has run,
// so the restart policy neither delays nor forbids it.

// maxPullAttempts is how many tasks an update tries in one slot. A waiting command would take four for a crash loop.
const maxPullAttempts = 3

// failedToPull reports whether t belongs to the current update, and its node could not pull the image.
func (s *service) failedToPull(t *cluster.Task) bool {
	if t.Status.State != swarm.TaskStateRejected || !s.updating() {
		return false
	}
	return statuscode.CauseOf(t) == cluster.CausePullFailed && s.createdByUpdate(t)
}

// repeatFailedPull replaces the slot's task if it has failed to pull, and attempts are left.
func repeatFailedPull(tx *draft, sl *slot) {
	i := slices.IndexFunc(sl.tasks, func(t *cluster.Task) bool { return t.Wanted() && sl.failedToPull(t) })
	if i < 0 || sl.mode != replicated {
		return
	}
	old := sl.tasks[i]
	if mayWriteToHost(old) {
		return // it may not be pinned, and another node would have other data at that path
	}
	if sl.wasRepeated(old) || len(nodesThatFailedToPull(tx, sl.service, sl.num)) >= maxPullAttempts {
		return
	}
	t := tx.newTask(sl.service, sl.num)
	t.Replaces, t.DesiredState, t.Retry, t.AttemptsSince = old.Replaces, old.DesiredState, old.Retry, old.AttemptsSince
	if !slices.ContainsFunc(sl.tasks, (*cluster.Task).Running) {
		t.Retry = true // the slot is down, so no other one may stop, even while t waits for a node or an address
	}
	sl.tasks[i] = tx.shutdown(old)
	sl.tasks = slices.Insert(sl.tasks, 0, t)
	tx.recordFor(Update, sl.service, t.ID, endReason(old)+"; the update tries again")
}

// wasRepeated reports whether t has failed to pull, and the update has made a later attempt.
func (sl *slot) wasRepeated(t *cluster.Task) bool {
	if !sl.failedToPull(t) {
		return false
	}
	return slices.ContainsFunc(sl.tasks, func(o *cluster.Task) bool {
		// Timestamps may be equal, or come from the clocks of different leaders. The store's index only grows.
		isLater := !sl.failedToPull(o) || o.Version.Index > t.Version.Index
		return isLater && sl.createdByUpdate(o)
	})
}

// nodesThatFailedToPull returns the node of each attempt that has failed to pull in a slot of a replicated service.
func nodesThatFailedToPull(tx *draft, s *service, num int) (nodes []string) {
	if !s.updating() {
		return nil
	}
	for t := range tx.snap.TasksOfSlot(s.id, num) {
		if s.failedToPull(t) {
			nodes = append(nodes, t.NodeID)
		}
	}
	return nodes
}
