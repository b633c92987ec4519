package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file prunes the finished tasks that a slot keeps for 'service ps'. They are also the planner's state, so a task
// stays while an update, a restart limit, an inherited IP address or the location of anonymous volumes depends on it.

// trimHistory removes the oldest finished tasks of a slot beyond the task history limit (swarm-semantics.md, 2.5). The
// newest task always stays, because it explains the state of the slot.
func trimHistory(tx *draft, sl *slot, limit int) {
	if len(sl.tasks) == 0 || limit < 0 {
		return
	}
	if n := maxAttempts(sl.tasks[0]); n > 0 && n <= maxAttemptsInHistory {
		limit = n + 1
	}
	if len(sl.tasks) <= limit {
		return
	}
	history := sl.history(tx.now)
	all := len(history)
	history = slices.DeleteFunc(history, sl.neededByUpdate)
	limit += all - len(history)
	history = slices.DeleteFunc(history, sl.blocksAddress)
	record := endedHolder(tx, sl)
	history = slices.DeleteFunc(history, func(t *cluster.Task) bool { return t == record })
	for _, t := range history {
		if len(sl.tasks) <= limit {
			return
		}
		tx.remove(t)
		tx.recordFor(Forget, sl.service, t.ID, "exceeds the task history limit")
		sl.tasks = slices.DeleteFunc(sl.tasks, func(o *cluster.Task) bool { return o.ID == t.ID })
	}
}

// neededByUpdate reports whether an update reads its progress from a finished task: from the tasks that it created,
// from those that it tries again, and from those that it has stopped for a task that still waits for a node. A
// task also stays until its replacement is stored, so that a plan that is committed in part leaves a trace of the slot.
func (sl *slot) neededByUpdate(t *cluster.Task) bool {
	created := func(t *cluster.Task) bool { return sl.updating() && sl.createdByUpdate(t) }
	return created(t) || slices.ContainsFunc(sl.tasks, func(next *cluster.Task) bool {
		if next.Replaces != t.ID {
			return false
		}
		if next.CreatedAt.IsZero() {
			return true // the replacement is not stored yet
		}
		if isRetry(next) && created(next) {
			return true
		}
		return unassigned(next) && stoppedFor(t, next)
	})
}

// history returns the finished tasks of the slot without the newest, the first to be removed first.
func (sl *slot) history(now time.Time) []*cluster.Task {
	list := slices.DeleteFunc(slices.Clone(sl.tasks[1:]), func(t *cluster.Task) bool { return t.Wanted() || !finished(t) })
	slices.SortStableFunc(list, func(a, b *cluster.Task) int {
		x, y := statusTime(a), statusTime(b)
		return cmp.Or(wallclock.Past(x, now).Compare(wallclock.Past(y, now)), x.Compare(y))
	})
	if sl.mode.job() || maxAttempts(sl.tasks[0]) > 0 {
		return sl.countedHistory(list)
	}
	return list
}

// countedHistory returns the removable tasks, in the order of removal, of a slot that belongs to a job or has a restart
// limit. The completed task of a job stays, and so do the failures that the restart policy counts.
func (sl *slot) countedHistory(list []*cluster.Task) []*cluster.Task {
	var lost, others, failures []*cluster.Task
	for _, t := range list {
		switch {
		case sl.mode.job() && hasCompleted(t):
		case !usesAttempt(t), !sl.mode.job() && t.SpecVersion != sl.tasks[0].SpecVersion:
			others = append(others, t)
		case failedAfterReplacement(t, sl.tasks):
			lost = append(lost, t) // removed before its replacement, without which it would count as a failure
		default:
			failures = append(failures, t)
		}
	}
	if n := maxAttempts(sl.tasks[0]); n > 0 && n <= maxAttemptsInHistory {
		failures = failures[:max(0, len(failures)-n)]
	}
	return slices.Concat(lost, others, failures)
}

// discardSlot ends all tasks of a slot, including those that this pass has created. replicas is the number before
// scaling. It returns the ids of the stored tasks that were wanted.
func discardSlot(tx *draft, s *service, num int, tasks []*cluster.Task, replicas int) (ended []string) {
	if replicas > 1 {
		leaveReplicaVolumes(tx, tasks)
	}
	record := s.dataRecord(tx.snap, tasks)
	for _, t := range tasks {
		if tx.discardExcept(tx.planned(t), record) {
			ended = append(ended, t.ID)
		}
	}
	tx.dropCreated(s, num)
	s.forgetSlot(num)
	s.dirty[num] = struct{}{}
	tx.timers.set(timerKey{s.id, num}, noTime)
	return ended
}

// dropEmptySlots removes the history of slots that have no wanted task and were not filled again.
func dropEmptySlots(tx *draft, s *service, refilled map[int]bool) {
	if s.known.Len() == s.occupied.Len() {
		return
	}
	var tasks []*cluster.Task
	for num := range s.known.All() {
		if s.occupied.Has(num) || refilled[num] {
			continue
		}
		tasks = tx.tasksOf(s, num, tasks[:0])
		record := s.dataRecord(tx.snap, tasks)
		for _, t := range tasks {
			tx.discardExcept(tx.planned(t), record)
		}
		s.forgetSlot(num)
		s.dirty[num] = struct{}{}
	}
}

// statusTime returns when the task's latest status was stored, by the leader's clock if that is known.
func statusTime(t *cluster.Task) time.Time { return t.ReportedAt() }
