package orchestrator

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator/internal/intset"
)

// This file implements rolling updates. A worker is one unit of an update's parallelism, not a node or a goroutine. A
// slot is one replica with its tasks; service.go defines the sets of slots that track progress, such as outdated and
// replacing. A handover is a slot whose old and new task both exist (handover.go). Retries are the slots that had
// failed, which are updated first (retry.go).

// updateConfig returns the service's update settings, or its rollback settings during a rollback.
func updateConfig(s *service) swarm.UpdateConfig {
	c := s.obj.Spec.UpdateConfig
	if s.rollingBack() {
		c = s.obj.Spec.RollbackConfig
	}
	if c == nil {
		return swarm.UpdateConfig{Parallelism: 1, Monitor: tasktime.DefaultMonitor}
	}
	set := *c
	set.Monitor = cmp.Or(set.Monitor, tasktime.DefaultMonitor)
	return set
}

// outdated reports whether a task must be replaced by one of the present spec (swarm-semantics.md, 4.8).
func (tx *draft) outdated(s *service, t *cluster.Task) bool {
	v := s.diffOf(t)
	switch {
	case v == specDiff{}:
		return false
	case v.different:
		return true
	case v.credentials && !(t.Wanted() && hasImage(t)):
		return true
	}
	if !v.placement {
		return false
	}
	// Only the placement has changed, so the task may stay on a node that meets the new constraints.
	n := tx.nodes[t.NodeID]
	return n.lost() || !tx.meetsConstraints(s.obj, n)
}

func hasImage(t *cluster.Task) bool {
	return !cluster.Before(t.Status.State, swarm.TaskStateReady) && !cluster.Terminal(t.Status.State)
}

// updateGaveUp reports whether the slot's task of the present spec has failed and is not restarted, while the old task
// runs on. To update the slot again would be a loop without any delay.
func updateGaveUp(tx *draft, sl *slot) bool {
	t := sl.tasks[0]
	return t.SpecVersion == sl.obj.SpecVersion && endedByItself(t) && !mayRestart(t, sl.tasks)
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

// advanceUpdate starts, continues and completes the update of a service's tasks to its present spec. Each of
// Parallelism workers replaces the task of one slot, waits until the new task runs or has failed, and then waits for
// Delay. The progress is kept in the tasks and in the service's UpdateStatus only, so a new leader continues the
// update.
func advanceUpdate(tx *draft, s *service, pc *placer) {
	tx.timers.set(timerKey{s.id, wholeService}, noTime)
	if paused(s.obj) {
		rollBackIfDue(tx, s)
		return // until the user updates or rolls back the service
	}
	if wallclock.Future(s.updateStarted, tx.now) {
		// New tasks would seem older than the update, which would then ignore their failures.
		status := *s.obj.UpdateStatus
		status.StartedAt = new(tx.now)
		tx.editService(s).UpdateStatus = &status
		s.all = true
		return
	}
	config := updateConfig(s)
	if !hasUpdateWork(tx, s) || stopForFailures(tx, s, config) {
		return
	}
	retries := findOpenRetries(tx, s, config)
	stopDue(tx, s, retries, config.Parallelism)
	next := retries.end
	working := s.replacing.Len() - retries.waitingWorkers(s)
	pause := config.Delay
	if !s.rollingBack() {
		pause = max(pause, errorrate.Watch(&s.obj.Spec)) // requests have to show how the new task responds
	}
	for num, since := range s.busy {
		end := since.Add(pause)
		switch {
		case s.replacing.Has(num):
		case tx.now.Before(end):
			working++
			next = earlier(next, end)
		default:
			delete(s.busy, num)
		}
	}
	allReplaced := s.outdated.Len() == 0 && working == 0 && retries.all == 0
	// An update that has started no task has not shown that the new spec works.
	hasStarted := !s.nothingStarted() && !s.awaitsFirstTask()
	if allReplaced && s.updating() && hasStarted {
		monitor := config.Monitor
		if config.Delay >= monitor {
			monitor = config.Delay + time.Second
		}
		settled := s.settledAt(tx.clock)
		if end := settled.Add(config.Delay + monitor); !settled.IsZero() && tx.now.Before(end) {
			tx.timers.set(timerKey{s.id, wholeService}, end)
			writeUpdateStatus(tx, s, pc, retries, "")
			return
		}
		completeUpdate(tx, s)
		return
	}
	tx.timers.set(timerKey{s.id, wholeService}, next)
	if !writeUpdateStatus(tx, s, pc, retries, "") {
		return
	}
	workers := int(min(config.Parallelism, math.MaxInt32))
	if workers == 0 {
		workers = s.outdated.Len() + len(retries.due) + working
	}
	free := max(0, workers-working)
	for _, num := range retries.due[:min(free, len(retries.due))] {
		if t := updateSlot(tx, s, num, s.startsFirst()); t != nil {
			tx.markRetry(t)
		}
		free--
	}
	for _, num := range nextOutdated(tx, s, free, retries.all > 0 || s.dueToStop.Len() > 0) {
		updateSlot(tx, s, num, s.startsFirst())
	}
}

// hasUpdateWork reports whether the service has tasks to replace or an update to complete.
func hasUpdateWork(tx *draft, s *service) bool {
	if s.outdated.Len() > 0 || s.dueToStop.Len() > 0 {
		return true
	}
	return s.updating() || hasOutdatedHandover(tx, s)
}

// awaitsFirstTask reports whether the update scales the service up from 0 replicas, and has recorded no task yet.
func (s *service) awaitsFirstTask() bool {
	scalesUpFromZero := s.resumes() && s.replicas() > 0
	return scalesUpFromZero && s.touched.Len() == 0 && s.steady.Len() == 0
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

// writeUpdateStatus writes to the service's UpdateStatus that the update is in progress, or what is in its way. It
// returns false if no further slot may be updated. Swarm stops old tasks even if new ones get no ports or addresses.
// awaited says which other service the update waits for, if any.
func writeUpdateStatus(tx *draft, s *service, pc *placer, retries openRetries, awaited string) bool {
	state, pause, word := swarm.UpdateStateUpdating, swarm.UpdateStatePaused, "update"
	if s.rollingBack() {
		state, pause, word = swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, "rollback"
	}
	status := swarm.UpdateStatus{State: state, StartedAt: new(tx.now)}
	if s.updating() {
		status = *s.obj.UpdateStatus
		status.StartedAt = cmp.Or(status.StartedAt, new(s.updateStarted))
	}
	// The message of a rollback says why there is one. That reason stays, as do the details.
	base, _, _ := statuscode.UpdateWaits.Cut(status.Message)
	base, _, _ = statuscode.InProgress.Cut(base)
	obstacle, final := cmp.Or(s.unallocated, awaited), false
	if obstacle == "" {
		obstacle, final = blockedBy(tx, s, pc)
	}
	if obstacle == "" && retries.all > 0 && s.servesOutdated() {
		obstacle = fmt.Sprintf("the first replicas must run for %s (--%s-monitor) before others are replaced",
			updateConfig(s).Monitor, word)
	}
	switch {
	case final:
		status.State, status.Message = pause, statuscode.Paused.Text(word)+": "+obstacle
		tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: status.Message})
		tx.editService(s).UpdateDetails = nil
	case obstacle != "":
		status.Message = strings.TrimPrefix(base+"; "+statuscode.UpdateWaits.Text(word, obstacle), "; ")
	default:
		status.Message = cmp.Or(base, statuscode.InProgress.Text(word))
	}
	if !s.updating() || status != *s.obj.UpdateStatus {
		tx.editService(s).UpdateStatus = &status
	}
	return s.unallocated == "" && !final
}

// nextOutdated returns the next n slots to be updated. Slots without a running task come first; with idleOnly, no
// others follow.
func nextOutdated(tx *draft, s *service, n int, idleOnly bool) []int {
	var nums []int
	for _, set := range []*intset.Set{&s.idle, &s.outdated} {
		if idleOnly && set != &s.idle {
			break
		}
		from := len(nums)
		for num := set.Next(0); num >= 0; num = set.Next(num + 1) {
			// The slots of a global service are ordered by node id, so all are needed to find the first n.
			if !s.mode.perNode() && len(nums) >= n {
				break
			}
			if set == &s.idle || !s.idle.Has(num) {
				nums = append(nums, num)
			}
		}
		tx.sortSlots(s, nums[from:])
	}
	return nums[:max(0, min(n, len(nums)))]
}

// updateSlot replaces the task of one slot by a task of the present spec, and returns that task. It returns nil if
// that has to wait for the next pass.
func updateSlot(tx *draft, s *service, num int, startFirst bool) *cluster.Task {
	var tasks []*cluster.Task
	for _, t := range tx.tasksOf(s, num, nil) {
		if t = tx.planned(t); t != nil && t.DesiredState != swarm.TaskStateRemove {
			tasks = append(tasks, t)
		}
	}
	if len(tasks) == 0 {
		return nil // no task is stored yet
	}
	newestFirst(tasks)
	stays := (*cluster.Task)(nil)
	// A task that does not run serves no requests and need not stay. Of two that run, the newer one is a retry.
	for _, t := range tasks {
		if t.Running() {
			stays = t
		}
	}
	// A task that this pass has created, as for a restart, can be stopped only when it is stored. It need not stop if
	// it is the one old task that start-first allows.
	if mayOverlap := startFirst && stays == nil; s.unstored.Has(num) && !mayOverlap {
		return nil
	}
	t := tx.newTask(s, num)
	t.Replaces = tasks[0].ID
	tx.recordFor(Update, s, t.ID, "created to replace an older task, because the service was updated")
	for _, old := range tasks {
		switch {
		case old == stays:
			t.Replaces = old.ID
			s.handovers[num] = handover{old.ID, t.ID}
			if !startFirst {
				t.DesiredState = swarm.TaskStateReady
			}
		case old.Wanted():
			old = tx.shutdown(old)
			if stays == nil && tx.mayBeRunning(old) {
				t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady
			}
		case stays == nil && t.DesiredState != swarm.TaskStateReady && tx.mayBeRunning(old):
			t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady
		}
	}
	s.outdated.Put(num, false)
	s.steady.Put(num, false)
	s.idle.Put(num, false)
	s.replacing.Put(num, true)
	s.dirty[num] = struct{}{}
	if stays == nil && t.DesiredState == swarm.TaskStateReady {
		tx.timers.set(timerKey{s.id, num}, tx.now.Add(tx.stopTimeout))
	}
	return t
}

// completeUpdate ends an update that has nothing left to do.
func completeUpdate(tx *draft, s *service) {
	status, details := *s.obj.UpdateStatus, statuscode.UpdateOf(s.obj)
	status.CompletedAt = new(tx.now)
	status.State, status.Message = swarm.UpdateStateCompleted, statuscode.Completed.Text("update")
	if s.rollingBack() {
		status.State, status.Message = swarm.UpdateStateRollbackCompleted, statuscode.Completed.Text("rollback")
		if details.RolledBack {
			status.Message += ": " + s.obj.UpdateStatus.Message
		}
	} else if errorrate.IsEvaluated(&s.obj.Service) {
		details.ErrorRate = cmp.Or(details.ErrorRate, cluster.ErrorRateUnjudged) // no leader may have evaluated it
		status.Message += "; " + statuscode.NoteOn(details.ErrorRate)
	} else {
		details.ErrorRate = "" // the limit was taken away during the update
	}
	statuscode.SetUpdate(tx.snap, tx.editService(s), status, details)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: status.Message})
}
