package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file reads the progress of a rolling update (update.go) from the stored tasks.

// updateGaveUp reports whether the slot's task of the present spec has failed and is not restarted, while the old task
// runs on. To update the slot again would be a loop without any delay.
func updateGaveUp(tx *draft, sl *slot) bool {
	t := sl.tasks[0]
	return t.SpecVersion == sl.obj.ForSlot(sl.num).SpecVersion && endedByItself(t) && !mayRestart(t, sl.tasks)
}

// createdByUpdate reports whether the current update created the task. Such a task replaces another one and, unlike a
// restarted task, has no StartAfter. The labels of the service may have changed since.
func (s *service) createdByUpdate(t *cluster.Task) bool {
	if !s.countsAsReplacement(t) || restarted(t) {
		return false
	}
	if s.diffOf(t) != (specDiff{}) {
		return false
	}
	createdInThisPass := t.CreatedAt.IsZero()
	return createdInThisPass || !t.CreatedAt.Before(s.updateStarted)
}

// countsAsReplacement reports whether t replaces a task, or is treated so because the update began with 0 replicas.
func (s *service) countsAsReplacement(t *cluster.Task) bool { return t.Replaces != "" || s.resumes() }

// resumes reports whether the current update follows 0 replicas, so that its tasks replace none.
func (s *service) resumes() bool {
	return s.updating() && s.obj.PreviousSpec != nil && outcome.IsStopped(s.obj.PreviousSpec)
}

// recordUpdate records the progress of the current update in the slot, and reports whether the delay after a new
// task may still occupy a worker. It reads all of that from the slot's tasks.
func recordUpdate(tx *draft, sl *slot) (busy bool) {
	s := sl.service
	if !s.updating() {
		return false
	}
	for _, t := range sl.tasks {
		if !s.createdByUpdate(t) || sl.wasRepeated(t) {
			continue
		}
		s.touched.Put(sl.num, true)
		t = taskToEvaluate(tx, sl, t)
		recordFailure(tx, sl, t)
		if cluster.Before(t.Status.State, swarm.TaskStateRunning) {
			continue
		}
		cause := statuscode.CauseOf(t)
		s.checked = s.checked || cause == cluster.CauseChecked || cause == cluster.CauseListening
		end := statusTime(t)
		if end.After(s.startEnds[sl.num]) {
			s.startEnds[sl.num] = end
		}
		end = tx.clampTime(end)
		if !s.lastStartEnd.IsZero() && end.After(s.lastStartEnd) {
			s.lastStartEnd = end
		}
		if end.After(s.busy[sl.num]) {
			s.busy[sl.num] = end
			busy = true
		}
	}
	return busy
}

// hasUpdateWork reports whether the service has tasks to replace or an update to complete.
func hasUpdateWork(tx *draft, s *service) bool {
	if s.outdated.Len() > 0 || s.dueToStop.Len() > 0 {
		return true
	}
	return s.updating() || hasOutdatedHandover(tx, s)
}

// hasOutdatedHandover reports whether a worker is still replacing an outdated task. Every change of the service clears
// its UpdateStatus, also in the middle of an update.
func hasOutdatedHandover(tx *draft, s *service) bool {
	for num, h := range s.handovers {
		if old := tx.task(h.old); s.replacing.Has(num) && old != nil && tx.outdated(s, old) {
			return true
		}
	}
	return false
}

// hasStartedTask reports whether the update has started a task, if it needs one. Until then, it has not shown that the
// new spec works.
func (s *service) hasStartedTask() bool {
	scalesUpFromZero := s.resumes() && s.replicas() > 0
	awaitsFirstTask := scalesUpFromZero && s.touched.Len() == 0 && s.steady.Len() == 0
	return !s.nothingStarted() && !awaitsFirstTask
}
