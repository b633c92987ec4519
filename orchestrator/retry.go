package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// An update begins with the slots that have failed, and stops no running task of another slot until these have run for
// the monitor period. So a deployment that is repeated, or followed by another broken one, fails again in the slots
// that are down anyway. If no check shows whether a service works, the first slot of any update is tried in the same
// way. updatefailure.go says which exits are excused, and which task is then on trial.

// retry is the state of a slot that an update tries again: it has failed, and has yet to show that it works.
type retry struct {
	// due is set if the slot needs a new task from the update.
	due bool
	// serves is set if an earlier task of the slot still runs. It stops only when the slots that are down work.
	serves bool
	// done is set if the slot's task has done its work. That is a failure only as long as other replicas keep running.
	done bool
	// since is when the slot's task began to run, zero if it does not run.
	since time.Time
}

// isRetry reports whether an update created the task for a slot that had failed. The attempts of the slot begin anew
// with such a task.
func isRetry(t *cluster.Task) bool {
	if restarted(t) {
		return false
	}
	return t.Retry || !t.AttemptsSince.IsZero() // Stored by 0.10: below level 3, that time was the mark
}

// followsFailure reports whether t restarts a task that ended by itself. old is the task that t replaces. It is nil if
// the history is too short, and it is an earlier task if the failed one was held back.
func followsFailure(t, old *cluster.Task) bool {
	switch {
	case !restarted(t):
		return false
	case old != nil && cluster.Terminal(old.Status.State) && old.Status.State != swarm.TaskStateShutdown:
		return usesAttempt(old)
	case restartDelay(t) == 0:
		return old == nil || old.Wanted()
	case t.CreatedAt.IsZero():
		return t.StartAfter.After(t.Status.Timestamp)
	}
	return t.StartAfter.After(t.CreatedAt) // only the end of a task causes a delay
}

// triesAgain reports whether an update or the restart policy created the task after a failure in its slot.
func triesAgain(tx *draft, t *cluster.Task) bool {
	return isRetry(t) || followsFailure(t, tx.task(t.Replaces))
}

// recordRetry records whether the slot has failed and must show that it works. It needs the slot's entry in outdated.
func recordRetry(tx *draft, sl *slot) {
	if len(sl.tasks) == 0 {
		return
	}
	var created, ended, excused bool // by the current update
	for _, t := range sl.tasks {
		if sl.updating() && sl.createdByUpdate(t) && !sl.wasRepeated(t) {
			trial := taskToEvaluate(tx, sl, t)
			created, ended, excused = true, ended || endedByItself(trial), excused || trial != t
		}
	}
	i := slices.IndexFunc(sl.tasks, (*cluster.Task).Wanted)
	if i < 0 {
		if !created && sl.occupied.Has(sl.num) && takesTasks(tx, sl) {
			sl.retries[sl.num] = retry{due: true, done: Done(sl.tasks[0])}
		}
		return
	}
	t, outdated := sl.tasks[i], sl.outdated.Has(sl.num)
	if next := successor(tx, sl); next != nil {
		t = next
	}
	r := retry{serves: slices.ContainsFunc(sl.tasks, func(o *cluster.Task) bool { return o != t && o.Running() })}
	if t.Running() {
		r.since = statusTime(t)
	}
	old := tx.task(t.Replaces)
	afterFailure := followsFailure(t, old)
	switch {
	case ended:
		return // the update has counted the failure, and its settings decide
	case !created && outcome.Overdue(t):
		r.due = true
	case excused, isRetry(t), afterFailure && outdated:
	case outdated && isStrandedReplacement(tx, t, old):
		// An earlier update has taken the slot down, and has not brought it up again.
	case afterFailure:
		r.due = !t.Running() && !t.CreatedAt.IsZero()
	case outdated && !created && sl.failedWithPresentSpec():
		r = retry{due: true, serves: t.Running()}
	default:
		return
	}
	sl.retries[sl.num] = r
}

// isStrandedReplacement reports whether an update has stopped old for t, which has found no node. old may be nil.
func isStrandedReplacement(tx *draft, t, old *cluster.Task) bool {
	if !unassigned(t) || restarted(t) {
		return false
	}
	return old != nil && !old.Wanted() && displaces(tx, t, old)
}

// retryAfterPartialCommit makes t a retry if its slot is empty because only a part of a plan was committed: the end of
// the old task, but not its replacement. The slot is down, and an update must not stop another one for it. Scaling
// leaves no such slot, because it marks all tasks for removal.
func retryAfterPartialCommit(tx *draft, s *service, t *cluster.Task, stored []*cluster.Task) {
	if s.mode != replicated || len(stored) == 0 {
		return
	}
	newestFirst(stored)
	if last := tx.planned(stored[0]); last != nil && last.DesiredState == swarm.TaskStateShutdown {
		t.Replaces = cmp.Or(t.Replaces, last.ID)
		t.Retry = true
		s.retries[t.Slot] = retry{}
	}
}

// failedWithPresentSpec reports whether an earlier update to the same spec has failed in the slot.
func (sl *slot) failedWithPresentSpec() bool {
	return slices.ContainsFunc(sl.tasks, func(t *cluster.Task) bool {
		if t.Replaces == "" || restarted(t) {
			return false // no update created it
		}
		failed := usesAttempt(t) && !Done(t)
		return failed && !sl.diffOf(t).different
	})
}

// takesTasks reports whether a new task of the slot could get a node. That of a global service has only one.
func takesTasks(tx *draft, sl *slot) bool {
	n := sl.node
	if n == nil {
		return true
	}
	return n.keepsTasks() && !n.refusesNewTasks() && tx.meetsConstraints(sl.obj, n)
}

// openRetries are the retries of a service that have not ended.
type openRetries struct {
	// all counts the open retries, and down those in whose slot no earlier task still runs.
	all, down int
	// due has the slots that need a new task, in the order in which they get one.
	due []int
	// end is when the next retry ends if its task keeps running, zero if no task runs.
	end time.Time
}

// firstTrialEnd returns when the first new replica will have run for the monitor period, or zero if the update does not
// wait for that. For a service without checks, such as a queue worker, not exiting is the only sign that it works.
func firstTrialEnd(tx *draft, s *service, config swarm.UpdateConfig) (end time.Time) {
	if !needsFirstTrial(s, config) {
		return noTime
	}
	for _, since := range s.startEnds {
		if end = earlier(end, tx.clampTime(since).Add(config.Monitor)); !tx.now.Before(end) {
			return noTime
		}
	}
	return end
}

// needsFirstTrial reports whether the update watches its first new replica before it stops further old ones.
func needsFirstTrial(s *service, config swarm.UpdateConfig) bool {
	if s.checked || outcome.HasPortOrDomain(&s.obj.Spec) || outcome.HasHealthCheck(&s.obj.Spec.TaskTemplate) {
		return false // a check shows whether the new version works
	}
	if s.rollingBack() {
		return false
	}
	if !s.servesOutdated() {
		return false // there is no running replica to protect
	}
	return config.FailureAction != swarm.UpdateFailureActionContinue
}

func findOpenRetries(tx *draft, s *service, config swarm.UpdateConfig) (open openRetries) {
	if open.end = firstTrialEnd(tx, s, config); !open.end.IsZero() {
		open.all++
	}
	empty := false // a slot has no running task at all
	for num, r := range s.retries {
		if r.done && !s.servesOutdated() {
			continue
		}
		if !r.since.IsZero() {
			end := tx.clampTime(r.since).Add(config.Monitor)
			if !tx.now.Before(end) {
				continue
			}
			open.end = earlier(open.end, end)
		}
		open.all++
		if !r.serves {
			open.down++
			empty = empty || r.since.IsZero()
		}
		if r.due || s.outdated.Has(num) {
			open.due = append(open.due, num)
		}
	}
	open.due = slices.DeleteFunc(open.due, func(num int) bool {
		if open.protect(s, num) {
			return true
		}
		// The replacement of a running task would wait for the empty slot, and might hold the address that this needs.
		return empty && !s.retries[num].since.IsZero()
	})
	tx.sortSlots(s, open.due)
	return open
}

// protect reports whether the open retries keep the update from stopping the slot's running task.
func (open openRetries) protect(s *service, num int) bool {
	if r, retried := s.retries[num]; retried {
		return r.serves && open.down > 0
	}
	return open.all > 0
}

// waitingWorkers returns how many workers of the update only wait: for other slots to come up, or for a restart in a
// slot that needs a new task. They are free for the slots that are down.
func (open openRetries) waitingWorkers(s *service) (n int) {
	if open.all == 0 && s.dueToStop.Len() == 0 {
		return 0
	}
	for num := range s.replacing.All() {
		if open.workerWaits(s, num) {
			n++
		}
	}
	return n
}

// workerWaits reports whether the worker of one slot is among the waitingWorkers.
func (open openRetries) workerWaits(s *service, num int) bool {
	if s.retries[num].due || s.dueToStop.Has(num) {
		return true
	}
	_, handsOver := s.handovers[num]
	return handsOver && open.protect(s, num)
}

// onlyRetried reports whether the update that t has failed in has only tried again what the service already had. To
// roll that back would replace healthy replicas, although nothing has changed.
func onlyRetried(tx *draft, s *service, t *cluster.Task) bool {
	if s.outdated.Len() > 0 || !isRetry(t) {
		return false
	}
	old := tx.task(t.Replaces)
	return old != nil && !s.diffOf(old).different
}

// NeedsRetry reports whether a deployment of the service's present spec has work to do, even if it changes nothing: a
// replica of that spec was given up, or it is being restarted or still not healthy after it has paused an update.
func NeedsRetry(snap *cluster.Snapshot, s *cluster.Service, wasPaused bool) bool {
	same := func(t *cluster.Task) bool { return !diffSpec(t, s).different }
	if slices.ContainsFunc(EndedReplicas(snap, s).GivenUp, same) {
		return true
	}
	if wasPaused && !modeOf(s).job() {
		for t := range snap.TasksOfService(s.ID) {
			if !t.Wanted() {
				continue
			}
			isFailing := followsFailure(t, snap.Task(t.Replaces)) || outcome.Overdue(t)
			if isFailing && same(t) {
				return true
			}
		}
	}
	return false
}
