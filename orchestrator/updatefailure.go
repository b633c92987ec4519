package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file decides whether crashes fail an update. A new task fails early if it exits before the monitor period is
// over, or is not ready in time. An exit is excused if a dependency was still starting; the task's restart is then
// judged instead, and is said to be on trial.

// dependencyPoll is how often a slot that waits for another service is checked. That service's events do not wake it.
const dependencyPoll = time.Second

// failures counts the tasks of one slot that an update created and that failed early; last is the latest of them.
type failures struct {
	count int
	last  *cluster.Task
	// done is set if last has done its work. That is a failure only as long as other replicas keep running.
	done bool
}

func crashRule(tx *draft, s *service) outcome.CrashRule {
	rule := outcome.CrashRuleOf(tx.snap, s.obj, tx.now)
	rule.Monitor = updateConfig(s).Monitor
	if outcome.NewestRelease(tx.snap, s.obj.Spec.Labels[cluster.LabelStack]).ID == "" {
		rule.Dependencies = nil // Docker's commands keep Swarm's rule, which excuses no exit
	}
	return rule
}

// earlyExit classifies the end of an update's task, if that came before it was RUNNING or within Monitor after that
// (swarm-semantics.md, 4.8).
func earlyExit(tx *draft, sl *slot, t *cluster.Task) outcome.Exit {
	if !endedByItself(t) {
		return outcome.NoExit
	}
	rule, old := crashRule(tx, sl.service), ifStoppedFor(tx.task(t.Replaces), t)
	if outcome.Outlived(t, old, rule.Monitor) {
		return outcome.NoExit
	}
	exit := rule.Exit(t, outcome.Uptime(t, old))
	if exit == outcome.ByDesign && usedToKeepRunning(tx, sl, t) {
		return outcome.Crash
	}
	return exit
}

// ifStoppedFor returns old if it was stopped for t, and otherwise nil.
func ifStoppedFor(old, t *cluster.Task) *cluster.Task {
	if old == nil || !stoppedFor(old, t) {
		return nil
	}
	return old
}

// usedToKeepRunning reports whether the previous version never exited, although it had the same restart delay. If so,
// the service is not one that exits on purpose and uses the delay to run periodically.
func usedToKeepRunning(tx *draft, sl *slot, t *cluster.Task) bool {
	didRound := func(o *cluster.Task) bool { return hasCompleted(o) && sl.diffOf(o).different }
	old := tx.task(t.Replaces)
	if old == nil || !sl.diffOf(old).different {
		return false // there is no previous version to compare with
	}
	if restartDelay(old) != restartDelay(t) || isRetry(t) {
		return false
	}
	return !slices.ContainsFunc(sl.tasks, didRound)
}

// taskToEvaluate returns the task by which t, a task of an update, is judged: t itself or, after each excused exit, its
// restart.
func taskToEvaluate(tx *draft, sl *slot, t *cluster.Task) *cluster.Task {
	if updateConfig(sl.service).FailureAction == swarm.UpdateFailureActionContinue {
		return t
	}
	first := t
	for _, next := range slices.Backward(sl.tasks[:slices.Index(sl.tasks, t)]) {
		if !restarted(next) || sl.diffOf(next).different {
			continue
		}
		wasInterrupted := t != first && !usesAttempt(t) && !t.Wanted()
		if wasInterrupted || earlyExit(tx, sl, t) == outcome.Excused {
			t = next
		}
	}
	return t
}

// failedEarly reports whether a task [taskToEvaluate] counts as a failure. Besides an early exit, that is a task that
// is not ready in time, but is left running because no other replica serves.
func failedEarly(tx *draft, sl *slot, t *cluster.Task) bool {
	exit := earlyExit(tx, sl, t) // an excused task is on trial only if it is not restarted
	crashed := exit != outcome.NoExit && exit != outcome.ByDesign
	return crashed || missedReadyTimeout(t)
}

// missedReadyTimeout reports whether a task is left running although it was not ready in time.
func missedReadyTimeout(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && statuscode.CauseOf(t) == cluster.CauseReadyTimeout
}

// recordFailure counts a task of the update if it failed early.
func recordFailure(tx *draft, sl *slot, t *cluster.Task) {
	if !failedEarly(tx, sl, t) {
		return
	}
	f := sl.failures[sl.num]
	f.count++
	if f.last == nil || later(t, f.last) {
		f.last, f.done = t, Done(t) && !serverExited(tx, sl, t)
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
	rollBack := config.FailureAction == swarm.UpdateFailureActionRollback && !onlyRetried(tx, s, last)
	why := statuscode.TaskFailed.Text(last.ID)
	if rollBack && missedReadyTimeout(last) { // the rollback shuts it down, which clears its error
		why += ": " + last.Status.Err
	}
	c := tx.editService(s)
	failUpdate(tx.snap, c, rollBack, why, last.ID, tx.now)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Tasks: []string{last.ID}, Reason: c.UpdateStatus.Message})
	return true
}
