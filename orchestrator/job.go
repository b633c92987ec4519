package orchestrator

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Batch jobs are services whose tasks run until they complete (swarm-semantics.md, 4.5 and 4.6). Every change of the
// spec starts another run, a JobIteration: tasks of earlier runs are removed, and each slot must complete once more.
// The slots of jobs are reconciled, and keep history, like those of other services. This file has the differences only:
// when a slot has completed, what is restarted, and how many slots of a replicated job run at the same time. Unlike in
// Swarm, jobs react to lost and new nodes, and no other change starts a slot again that is out of restarts.

// iteration returns the number of the job's current run, 0 for a service that is not a job.
func iteration(s *cluster.Service) uint64 {
	if s.JobStatus == nil {
		return 0
	}
	return s.JobStatus.JobIteration.Index
}

// inCurrentRun reports whether the task belongs to the current run of a job. It is true for all tasks of other
// services.
func (s *service) inCurrentRun(t *cluster.Task) bool {
	if !s.mode.job() {
		return true
	}
	return t.JobIteration != nil && t.JobIteration.Index == iteration(s.obj)
}

// keepEarlierRun remembers a task of an earlier run that has not stopped yet. t may be nil.
func (sl *slot) keepEarlierRun(t *cluster.Task) {
	if t != nil && sl.mode.job() && !finished(t) {
		sl.earlierRuns = append(sl.earlierRuns, t)
	}
}

func hasCompleted(t *cluster.Task) bool { return t.Status.State == swarm.TaskStateComplete }

// hasFailed reports whether the task ended by itself and without success.
func hasFailed(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// reconcileJobSlot makes sure that one task of a job's slot completes.
func reconcileJobSlot(tx *draft, sl *slot) {
	switch {
	case sl.node != nil && sl.node.obj == nil:
		reconcileNodeSlot(tx, sl) // removes the tasks
	case slices.ContainsFunc(sl.tasks, hasCompleted):
		// A node that was considered lost may report a completed task while a replacement runs.
		for i, t := range sl.tasks {
			if t.Wanted() && !hasCompleted(t) {
				stopTask(tx, sl, i, ScaleDown,
					"another task, whose node may have seemed lost, has completed the same work; "+
						"some of it may have been done twice")
			}
		}
	case sl.node != nil:
		reconcileNodeSlot(tx, sl)
	default:
		restartSlot(tx, sl)
	}
}

// MayRunAgain reports whether the restart policy allows another attempt after a job's task has ended or lost its node.
// slot has all tasks of its slot in this run. A completed task is never repeated: condition "any" means "on-failure".
// Only failures count as attempts; a lost node does not. With condition "none", a task that was started is not started
// again.
func MayRunAgain(t *cluster.Task, slot []*cluster.Task) bool {
	policy := t.Spec.RestartPolicy
	switch {
	case hasCompleted(t):
		return false
	case policy == nil:
		return true
	case policy.Condition == swarm.RestartPolicyConditionNone:
		return cluster.Before(t.Status.State, swarm.TaskStateStarting)
	}
	return hasAttemptsLeft(t, slot, hasFailed)
}

// failedAfterReplacement reports whether the task was replaced because its node was lost, and was reported as failed
// only later. A machine that comes back after a power cut reports this for all its tasks.
func failedAfterReplacement(t *cluster.Task, slot []*cluster.Task) bool {
	return slices.ContainsFunc(slot, func(o *cluster.Task) bool {
		return o.Replaces == t.ID && !o.CreatedAt.IsZero() && o.CreatedAt.Before(statusTime(t))
	})
}

// addFinalError adds to the error of a job's task that the task is not restarted. Otherwise "service ps" would show the
// same as for a failure that is retried.
func addFinalError(tx *draft, sl *slot, t *cluster.Task) {
	if !hasFailed(t) {
		return
	}
	i := slices.Index(sl.tasks, t)
	err := fmt.Sprintf("%s; not restarted: %s", t.Status.Err, whyNoRestart(t))
	sl.tasks[i] = tx.setStatus(t, t.Status.State, t.Status.Message, err)
}

// recordJobSlot updates what the service knows about a job's slot.
func recordJobSlot(tx *draft, sl *slot) {
	s, num := sl.service, sl.num
	var wanted []*cluster.Task
	for _, t := range sl.tasks {
		if t.Wanted() {
			wanted = append(wanted, t)
		}
	}
	completed := slices.ContainsFunc(sl.tasks, hasCompleted)
	over := !completed && len(wanted) == 0 && sl.outOfRestarts()
	done := completed || over
	s.known.Put(num, len(sl.tasks)+len(sl.earlierRuns) > 0)
	s.occupied.Put(num, done || len(wanted) > 0)
	s.done.Put(num, done)
	s.gaveUp.Put(num, over)
	s.stopping.Put(num, slices.ContainsFunc(sl.earlierRuns, tx.mayBeRunning))
	if len(wanted) == 1 && !done {
		t := wanted[0]
		s.steady.Put(num, t.DesiredState == s.mode.goal() && t.Live() && !t.CreatedAt.IsZero())
	}
}

// completions returns how many slots a replicated job has, and how many may run at the same time.
func (s *service) completions() (total, concurrent int) {
	j := s.obj.Spec.Mode.ReplicatedJob
	concurrent = 1
	if j.MaxConcurrent != nil {
		concurrent = int(*j.MaxConcurrent)
	}
	total = concurrent
	if j.TotalCompletions != nil {
		total = int(*j.TotalCompletions)
	}
	return total, concurrent
}

// earlierRunDeadline returns until when the tasks of a job's current run wait for those of earlier runs to stop.
func earlierRunDeadline(tx *draft, s *service) time.Time {
	if s.obj.JobStatus == nil {
		return noTime
	}
	return tx.clampTime(s.obj.JobStatus.LastExecution).Add(stopLimit(tx, s, &s.obj.Spec.TaskTemplate))
}

// scaleJob starts further slots of a replicated job, up to MaxConcurrent at the same time. Tasks of an earlier run
// count until they have stopped, so that no more than MaxConcurrent containers run. The new run waits for them no
// longer than a replacement waits for the task it replaces.
func scaleJob(tx *draft, s *service) {
	tx.timers.set(timerKey{s.id, wholeService}, noTime)
	if s.awaitsRun(nil, tx.now) {
		return
	}
	leaving := s.stopping.Len()
	if until := earlierRunDeadline(tx, s); leaving > 0 && tx.now.Before(until) {
		tx.timers.set(timerKey{s.id, wholeService}, until)
	} else {
		leaving = 0
	}
	total, concurrent := s.completions()
	working := s.occupied.Len() - s.done.Len()
	if n := min(concurrent-working-leaving, total-s.occupied.Len()); n > 0 {
		why := fmt.Sprintf("the job needs more tasks (%d of %d completed or running, at most %d at a time)",
			s.occupied.Len(), total, concurrent)
		fillFreeSlots(tx, s, 0, n, why)
	}
}

// reportJobEnd writes to a job's UpdateStatus that the job has failed: some slots have not completed and are not
// restarted. The state is "paused", because that ends every command that waits for the job.
func reportJobEnd(tx *draft, s *service) {
	message := ""
	if s.gaveUp.Len() > 0 && s.occupied.Len() == s.done.Len() {
		total, where := s.done.Len(), " nodes"
		if s.mode == replicatedJob {
			total, _ = s.completions()
			where = ""
		}
		if s.done.Len() == total {
			next := "to run it again, use 'miniswarm service update --force " + s.obj.Spec.Name + "'"
			if s.scheduled() {
				next = "it runs again by its schedule"
			}
			message = fmt.Sprintf("the job failed: %d of %d%s completed; %s", total-s.gaveUp.Len(), total, where, next)
		}
	}
	stored := ""
	if s.obj.UpdateStatus != nil {
		stored = s.obj.UpdateStatus.Message
	}
	if message == stored {
		return
	}
	c := tx.editService(s)
	if message == "" { // a node was added or is back
		c.UpdateStatus = nil
		return
	}
	c.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, StartedAt: new(tx.now), Message: message}
	tx.record(Decision{Kind: GiveUp, ServiceID: s.id, Reason: message})
}
