package orchestrator

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file implements restart policies. A replacement is held back until the restart delay has passed and its
// predecessor has stopped.

const defaultRestartDelay = 5 * time.Second

// maxAttempts returns the limit of restarts in the task's policy, 0 for no limit.
func maxAttempts(t *cluster.Task) int {
	if p := t.Spec.RestartPolicy; p != nil && p.MaxAttempts != nil {
		return int(min(*p.MaxAttempts, math.MaxInt32)) // practically no limit, and no overflow
	}
	return 0
}

func restartDelay(t *cluster.Task) time.Duration {
	if p := t.Spec.RestartPolicy; p != nil && p.Delay != nil {
		return *p.Delay
	}
	return defaultRestartDelay
}

// maxAttemptsInHistory is the largest limit of restarts for which the restarts are counted in the slot's history, which
// is kept for that long. With a larger limit each task carries the count to the next, so that a limit of a million does
// not keep a million tasks.
const maxAttemptsInHistory = 100

// restartsSoFar returns the number of restarts that led to the task and count in the window of its policy. The window
// does not slide: when it is over, a new one begins. A sliding window would need the time of each restart.
func restartsSoFar(t *cluster.Task) int {
	if since := windowStart(t); since != noTime && wallclock.Past(t.AttemptsSince, statusTime(t)).Before(since) {
		return 0
	}
	return t.Attempts
}

// carryAttempts writes the number of restarts into t, which replaces old. counts is true if this replacement is a
// restart.
func carryAttempts(tx *draft, t, old *cluster.Task, counts bool) {
	if maxAttempts(t) <= maxAttemptsInHistory {
		return
	}
	t.AttemptsSince = tx.now
	if n := restartsSoFar(old); n > 0 && t.SpecVersion == old.SpecVersion {
		t.Attempts, t.AttemptsSince = n, old.AttemptsSince
	}
	if counts {
		t.Attempts++
	}
}

// restarted reports whether the restart policy created the task. Only such tasks have a StartAfter.
func restarted(t *cluster.Task) bool { return !t.StartAfter.IsZero() }

// usesAttempt reports whether the task's end was its own doing. Only such ends use up the attempts of a restart policy.
func usesAttempt(t *cluster.Task) bool {
	return endedByItself(t) && statuscode.CauseOf(t) != cluster.CauseEvicted && !t.EndedWithEngine()
}

// usedAttempt reports whether the task has used up an attempt of its slot: it has ended by itself, and not after the
// loss of its node.
func usedAttempt(t *cluster.Task, slot []*cluster.Task) bool {
	return usesAttempt(t) && !failedAfterReplacement(t, slot)
}

// mayRestart reports whether the task's restart policy allows a restart (swarm-semantics.md, 4.7). slot has all tasks
// of the task's slot.
func mayRestart(t *cluster.Task, slot []*cluster.Task) bool {
	if t.JobIteration != nil {
		return MayRunAgain(t, slot)
	}
	policy := t.Spec.RestartPolicy
	if policy == nil {
		return !outcome.FinishedInit(t)
	}
	switch {
	case policy.Condition == swarm.RestartPolicyConditionNone:
		return false
	case policy.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State == swarm.TaskStateComplete:
		return false
	}
	return hasAttemptsLeft(t, slot, func(o *cluster.Task) bool { return o.SpecVersion == t.SpecVersion })
}

// hasAttemptsLeft reports whether the task's policy allows another attempt. Of the other tasks of the slot, only those
// for which counts is true have used one.
func hasAttemptsLeft(t *cluster.Task, slot []*cluster.Task, counts func(*cluster.Task) bool) bool {
	limit := maxAttempts(t)
	switch {
	case limit == 0, !usesAttempt(t):
		return true
	case limit > maxAttemptsInHistory:
		return restartsSoFar(t) < limit
	}
	since, count := windowStart(t), 0
	for _, o := range slot {
		if o.ID == t.ID || !counts(o) {
			continue
		}
		inWindow := since.IsZero() || wallclock.Past(statusTime(o), statusTime(t)).After(since)
		if inWindow && usedAttempt(o, slot) {
			count++
		}
	}
	return count < limit
}

// outOfRestarts reports whether the slot has tasks, and the restart policy does not replace the newest one.
func (sl *slot) outOfRestarts() bool { return len(sl.tasks) > 0 && !mayRestart(sl.tasks[0], sl.tasks) }

// windowStart returns the time from which on restarts count for the task's policy, zero for all restarts.
func windowStart(t *cluster.Task) time.Time {
	if p := t.Spec.RestartPolicy; p != nil && p.Window != nil && *p.Window > 0 {
		return statusTime(t).Add(-*p.Window)
	}
	return noTime
}

// stopReason returns why a wanted task cannot continue on its node, "" if it can.
func (tx *draft) stopReason(t *cluster.Task) string {
	if cluster.Terminal(t.Status.State) {
		return endReason(t)
	}
	if t.NodeID == "" {
		return ""
	}
	if why := tx.barred(t); why != "" {
		return why
	}
	if _, waits := tx.waitsForNode(t); waits {
		return ""
	}
	switch n := tx.nodes[t.NodeID]; {
	case n == nil || n.obj == nil:
		return "its node was removed"
	case n.lost():
		return statuscode.NodeDown.Text(hostname(n))
	case !n.keepsTasks():
		return statuscode.NodeDrained.Text(hostname(n))
	}
	return ""
}

func hostname(n *node) string {
	if h := n.obj.Description.Hostname; h != "" {
		return h
	}
	return n.id
}

// endReason returns how a task ended.
func endReason(t *cluster.Task) string {
	reason := "task " + string(t.Status.State)
	if t.Status.State == swarm.TaskStateComplete {
		reason = "task ended with exit code 0"
	}
	if t.Status.Err != "" {
		reason += ": " + strings.TrimPrefix(t.Status.Err, "task: ")
	}
	return reason
}

// restartSlot replaces the task of a slot that has ended or lost its node, if the restart policy allows it.
func restartSlot(tx *draft, sl *slot) {
	withdrawPaused(tx, sl)
	var broken *cluster.Task
	why := ""
	healthy := false // another wanted task takes over
	for _, t := range sl.tasks {
		if !t.Wanted() {
			continue
		}
		reason := tx.stopReason(t)
		if reason == "" {
			healthy = healthy || !tx.outdated(sl.service, t) || continues(t, tx.task(t.Replaces))
			continue
		}
		// If several tasks stopped, the newest is restarted.
		if broken == nil {
			broken, why = t, reason
		}
	}
	if broken == nil {
		return
	}
	heldBack := broken.DesiredState == swarm.TaskStateReady && tx.now.Before(tx.startTime(broken))
	if heldBack && cluster.Terminal(broken.Status.State) {
		// The task ended before its restart delay had passed. To restart it now would be a tight loop.
		sl.wakeAt(tx.startTime(broken))
		return
	}
	ended := cluster.Terminal(broken.Status.State) && broken.Status.State != swarm.TaskStateOrphaned &&
		!lostWithEngine(tx, broken)
	if healthy {
		why += "; this replica has a second task (as during an update or a move), which takes its place"
	}
	for i, t := range sl.tasks {
		if t.Wanted() && tx.stopReason(t) != "" {
			sl.tasks[i] = tx.shutdown(t)
			if t == broken {
				broken = sl.tasks[i]
			} else {
				tx.recordFor(ScaleDown, sl.service, t.ID, tx.stopReason(t))
			}
		}
	}
	if healthy || !restart(tx, sl, broken, ended, why) {
		if !healthy && sl.mode.job() {
			addFinalError(tx, sl, broken)
		}
		if !healthy {
			why += "; " + whyNoRestart(broken)
		}
		tx.recordFor(GiveUp, sl.service, broken.ID, why)
	}
}

// continues reports whether t was started with the spec of old to take over from it, as in a start-first drain.
func continues(t, old *cluster.Task) bool {
	if old == nil || !old.Wanted() {
		return false
	}
	return restarted(t) && t.SpecVersion == old.SpecVersion
}

// whyNoRestart returns why mayRestart refused a task.
func whyNoRestart(t *cluster.Task) string {
	policy := t.Spec.RestartPolicy
	switch {
	case outcome.FinishedInit(t):
		return "it is an init service"
	case policy != nil && policy.Condition == swarm.RestartPolicyConditionNone:
		return "restart condition is none"
	case policy != nil && policy.Condition == swarm.RestartPolicyConditionOnFailure &&
		t.Status.State == swarm.TaskStateComplete:
		return "restart condition is on-failure"
	}
	return fmt.Sprintf("restart limit reached (%d)", maxAttempts(t))
}

// restart creates a task that replaces old, if the policy of old allows it. The task waits for old if old was told to
// stop. ended is true if old ended by itself.
func restart(tx *draft, sl *slot, old *cluster.Task, ended bool, why string) bool {
	if !mayRestart(old, sl.tasks) && !restartsDespitePolicy(tx, sl, old) {
		return false
	}
	t := tx.newTask(sl.service, sl.num)
	t.Replaces = old.ID
	if keepsSpecOf(tx, sl.service, old) {
		copySpec(t, old)
	}
	delay := time.Duration(0)
	if ended {
		// A task that lost its node is replaced without delay, because it took long enough to notice the loss. Swarm
		// delays the replacement if the node is down.
		delay = restartDelay(old)
	}
	t.StartAfter = tx.now.Add(delay)
	carryAttempts(tx, t, old, usedAttempt(old, sl.tasks))
	wait := tx.mayBeRunning(old) && !old.Wanted()
	if old.DesiredState == swarm.TaskStateShutdown && tx.wasHeldBack(old) {
		// old never started. t waits for the same time and the same task as old did.
		if start := tx.startTime(old); t.StartAfter.Before(start) {
			t.StartAfter = start
		}
		if before := tx.task(old.Replaces); before != nil && tx.mayBeRunning(before) {
			t.Replaces, wait = before.ID, true
		}
		wait = wait || len(predecessors(tx, sl, t)) > 0
	}
	if wait || tx.now.Before(t.StartAfter) {
		t.DesiredState = swarm.TaskStateReady
		wakeForRelease(tx, sl, t)
	}
	if delay > 0 {
		why = fmt.Sprintf("%s; restarts in %s", why, delay)
	}
	tx.recordFor(Restart, sl.service, t.ID, why)
	sl.tasks = append([]*cluster.Task{t}, sl.tasks...)
	return true
}

// restartsDespitePolicy reports whether t is replaced even if its restart policy forbids that: a move of a volume must
// not end a service. A job that must not run twice still does not, nor does a task that nobody can stop.
func restartsDespitePolicy(tx *draft, sl *slot, t *cluster.Task) bool {
	return !sl.mode.job() && tx.mayBeRunning(t) && tx.barred(t) != ""
}

// release lets held-back tasks run whose restart delay has passed and whose predecessor has stopped.
func release(tx *draft, sl *slot) {
	for i, t := range sl.tasks {
		if t.DesiredState != swarm.TaskStateReady || cluster.Terminal(t.Status.State) || t.CreatedAt.IsZero() {
			continue
		}
		if start := tx.startTime(t); tx.now.Before(start) {
			sl.wakeAt(start)
			continue
		}
		before, running := tx.task(t.Replaces), predecessors(tx, sl, t)
		if slices.ContainsFunc(running, func(old *cluster.Task) bool { return awaitStop(tx, sl, t, old) }) {
			continue
		}
		why := "the restart delay has passed"
		if len(running) > 0 {
			why = fmt.Sprintf("gave up waiting for the task it replaces to stop after %s, so both may run for now",
				stopLimit(tx, sl.service, &running[0].Spec))
		} else if before != nil && before.Live() {
			why = "it need not wait for the task it replaces to stop, as that task's node is down or was removed"
		} else if t.Replaces != "" && !t.StartAfter.After(t.CreatedAt) { // it had no restart delay
			why = "the task it replaces has stopped"
		}
		if addressInUse(tx, sl.service, t) {
			tx.discard(t)
			sl.tasks[i] = substitute(tx, sl, t)
			sl.tasks[i].DesiredState = sl.mode.goal()
			tx.recordFor(Release, sl.service, sl.tasks[i].ID, why+"; it gets a new address, as the old one may be in use")
			continue
		}
		sl.tasks[i] = tx.setDesiredState(t, sl.mode.goal())
		tx.recordFor(Release, sl.service, t.ID, why)
	}
}

// wakeForRelease sets the time at which a task that was created in this pass may be released.
func wakeForRelease(tx *draft, sl *slot, t *cluster.Task) {
	if tx.now.Before(t.StartAfter) {
		sl.wakeAt(t.StartAfter)
		return
	}
	sl.wakeAt(tx.now.Add(tx.stopTimeout))
}
