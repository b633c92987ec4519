package orchestrator

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// failures counts the tasks of one slot that an update created and that failed early; last is the latest of them.
type failures struct {
	count int
	last  *cluster.Task
	// done is set if last has done its work. That is a failure only as long as other replicas keep running.
	done bool
}

// observeRunning notes when a task of an update was first seen RUNNING. The monitor period begins then.
func (s *service) observeRunning(old, new *cluster.Task) {
	switch {
	case new == nil:
		delete(s.runningSince, old.ID)
	case s.obj == nil, !s.updating(), new.Replaces == "", new.Status.State != swarm.TaskStateRunning:
	case old == nil || old.Status.State != swarm.TaskStateRunning:
		s.runningSince[new.ID] = statusTime(new)
	}
}

// failedEarly reports whether a task that an update created counts as a failure: it ended by itself before it was
// RUNNING, or within Monitor after that (swarm-semantics.md, 4.8). So does one that is not ready in time, but is left
// running because no other replica serves or because it may only be slow.
func (s *service) failedEarly(t *cluster.Task) bool {
	if !endedByItself(t) {
		return outcome.Overdue(t) ||
			t.Status.State == swarm.TaskStateStarting && statuscode.CauseOf(t) == cluster.CauseReadyTimeout
	}
	monitor := updateConfig(s).Monitor
	if ran, seen := s.runningSince[t.ID]; seen {
		return statusTime(t).Sub(ran) <= monitor
	}
	// Either the task never ran, or another manager was the leader when it started. In that case the time since its
	// creation counts. The message of a failed task is that of the step in which it failed.
	ran := t.Status.State == swarm.TaskStateComplete || statuscode.Started.In(t.Status.Message)
	return !ran || isRetry(t) || statusTime(t).Sub(t.CreatedAt) <= monitor
}

// recordFailure counts a task of the update if it failed early.
func recordFailure(tx *draft, sl *slot, t *cluster.Task) {
	if !sl.failedEarly(t) {
		return
	}
	f := sl.failures[sl.num]
	f.count++
	if f.last == nil || later(t, f.last) {
		f.last, f.done = t, Done(t) && !historyOf(tx, sl).endedServing(t)
	}
	sl.failures[sl.num] = f
}

func later(a, b *cluster.Task) bool {
	return cmp.Or(statusTime(a).Compare(statusTime(b)), cmp.Compare(a.ID, b.ID)) > 0
}

// stopForFailures pauses an update or rolls it back if too many of its tasks failed, as the update settings say. It
// reports whether it did.
func stopForFailures(tx *draft, s *service, config swarm.UpdateConfig) bool {
	if !s.updating() || len(s.failures) == 0 || config.FailureAction == swarm.UpdateFailureActionContinue {
		return false
	}
	count := 0
	var last *cluster.Task
	for _, f := range s.failures {
		if f.done && !s.servesOutdated() {
			continue
		}
		count += f.count
		if last == nil || later(f.last, last) {
			last = f.last
		}
	}
	slots := s.touched.Len()
	for num := range s.outdated.All() {
		if !s.touched.Has(num) {
			slots++
		}
	}
	if count == 0 || float32(count)/float32(slots) <= config.MaxFailureRatio {
		return false
	}
	c := tx.editService(s)
	failUpdate(tx.snap, c, config.FailureAction == swarm.UpdateFailureActionRollback && !onlyRetried(tx, s, last),
		statuscode.TaskFailed.Text(last.ID), last.ID)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Tasks: []string{last.ID}, Reason: c.UpdateStatus.Message})
	return true
}
