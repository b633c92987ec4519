package orchestrator

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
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

// FailUpdate returns a service whose update is under way with that update paused or rolled back, as its settings say.
// It is for failures that tasks do not show. why continues the words "update paused".
func FailUpdate(snap *cluster.Snapshot, s *cluster.Service, why string) *cluster.Service {
	failed := *s
	failUpdate(snap, &failed, updateConfig(&service{obj: s}).FailureAction == swarm.UpdateFailureActionRollback, why, "")
	return &failed
}

func failUpdate(snap *cluster.Snapshot, c *cluster.Service, rollBack bool, why, failedTask string) {
	status, details := *c.UpdateStatus, cluster.UpdateDetails{FailedTask: failedTask}
	did, note := statuscode.Paused.Text("update"), ""
	switch {
	case status.State == swarm.UpdateStateRollbackStarted:
		did = statuscode.Paused.Text("rollback")
		status.State = swarm.UpdateStateRollbackPaused
	case rollBack && c.PreviousSpec != nil && abandonsRestriction(snap, c):
		status.State = swarm.UpdateStatePaused
		note = "; a rollback would give up a restricted domain, so an administrator has to run " +
			"'miniswarm service rollback " + c.Spec.Name + "'"
	case rollBack && c.PreviousSpec != nil:
		did = statuscode.RolledBack.Text()
		status.State = swarm.UpdateStateRollbackStarted
		failed := *c
		c.Spec = settings.KeepScaled(*c.PreviousSpec, &failed.Spec)
		c.Spec.Labels, _ = settings.GuardsAfterRollback(c.Spec.Labels, failed.Spec.Labels)
		c.Spec.Labels = volumeplace.GroupAfterRollback(c.Spec.Labels, failed.Spec.Labels)
		note = dropTakenDomains(snap, c)
		note += dropRestrictedPaths(snap, &failed, c)
		note += proxyPortsNote(snap, c)
		details.RolledBack, details.Why = true, why+note
		c.SpecVersion, c.RegistryAuth = c.PreviousSpecVersion, c.PreviousRegistryAuth
		c.PreviousSpec, c.PreviousSpecVersion, c.PreviousRegistryAuth = nil, swarm.Version{}, ""
	default:
		// Without a previous spec there is nothing to roll back to. Swarm leaves such an update "updating" for ever.
		status.State = swarm.UpdateStatePaused
	}
	status.Message = did + " " + why + note
	statuscode.SetUpdate(snap, c, status, details)
}
