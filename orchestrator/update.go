package orchestrator

import (
	"cmp"
	"math"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator/internal/intset"
)

// updateConfig returns the service's update settings, or its rollback settings during a rollback.
func updateConfig(s *service) swarm.UpdateConfig {
	c := s.obj.Spec.UpdateConfig
	if s.rollingBack() {
		c = s.obj.Spec.RollbackConfig
	}
	if c == nil {
		return swarm.UpdateConfig{Parallelism: 1, Monitor: cluster.DefaultMonitor} // stop-first, no delay, 5 s
	}
	set := *c
	set.Monitor = cmp.Or(set.Monitor, cluster.DefaultMonitor)
	return set
}

// outdated reports whether a task must be replaced by one of the present spec (swarm-semantics.md, 4.8).
func (tx *draft) outdated(s *service, t *cluster.Task) bool {
	diff := s.diffOf(t)
	switch {
	case diff.different: // the image, for example, but not the service's replicas, labels or update settings
		return true
	case diff.credentials && !(t.Wanted() && hasImage(t)): // a task that has its image needs no credentials
		return true
	case diff.placement:
		// The task may stay on a node that meets the new constraints. Only the update moves it, whereas in Swarm any
		// change of a node or of the leader evicts it at once.
		n := tx.nodes[t.NodeID]
		return n.lost() || !tx.meetsConstraints(s.obj.ForSlot(t.Slot), n)
	}
	return false
}

func hasImage(t *cluster.Task) bool {
	return !cluster.Before(t.Status.State, swarm.TaskStateReady) && !cluster.Terminal(t.Status.State)
}

// advanceUpdate starts, continues and completes the update of a service's tasks to its present spec. Each of
// Parallelism workers replaces the task of one slot, waits until the new task runs or has failed, and then waits for
// Delay. Nothing blocks: each change of a task and each timer causes a pass, which counts the workers again.
func advanceUpdate(tx *draft, s *service, pc *placer) {
	timer := timerKey{s.id, wholeService}
	tx.timers.set(timer, noTime)
	if paused(s.obj) {
		return // until the user updates or rolls back the service
	}
	if !hasUpdateWork(tx, s) {
		return
	}
	config := updateConfig(s)
	// A new task fails if it ends before it has run for Monitor. If the failures, divided by the slots to be updated,
	// exceed MaxFailureRatio, the update pauses, or follows another FailureAction. A rollback is an update too.
	failed := stopForFailures(tx, s, config)
	if failed {
		return
	}
	// Unlike in Swarm, no worker takes a further running replica until the retries have run for Monitor. If no health
	// check, port or domain shows that the service works, the first new task that runs must last that long too.
	retries := findOpenRetries(tx, s, config)
	stopDue(tx, s, retries, config.Parallelism) // the old tasks of stop-first whose new tasks are READY

	starting := s.replacing.Len() - retries.waitingWorkers(s)
	delayed, delayEnd := delayedWorkers(tx, s, extrasDelay(s, config.Delay))
	working := starting + delayed
	allReplaced := s.outdated.Len() == 0 && working == 0 && retries.all == 0
	if allReplaced && s.updating() && s.hasStartedTask() && !extrasHolds(s) {
		end := extrasMonitorEnd(tx, s, monitorEnd(tx, s, config))
		if tx.now.Before(end) { // the last tasks may still fail
			tx.timers.set(timer, end)
			reportProgress(tx, s, pc, retries)
		} else {
			completeUpdate(tx, s)
		}
		return
	}
	tx.timers.set(timer, earlier(retries.end, delayEnd))
	mayContinue := reportProgress(tx, s, pc, retries) // the first report begins the update
	if !mayContinue || extrasHolds(s) {
		return // new tasks would get no ports or addresses, can never get a node, or might fail their requests
	}
	workers := int(min(config.Parallelism, math.MaxInt32))
	if workers == 0 { // no limit
		workers = s.outdated.Len() + len(retries.due) + working
	}
	startWorkers(tx, s, retries, max(0, workers-working))
}

// delayedWorkers returns how many workers wait for the delay after their new task, and when the first one is free.
func delayedWorkers(tx *draft, s *service, delay time.Duration) (n int, firstEnd time.Time) {
	for num, since := range s.busy { // since the slot's new task began to run, or failed
		end := since.Add(delay)
		switch {
		case s.replacing.Has(num): // another task is starting, so the worker is counted already
		case tx.now.Before(end):
			n++
			firstEnd = earlier(firstEnd, end)
		default:
			delete(s.busy, num)
		}
	}
	return n, firstEnd
}

// monitorEnd returns when an update completes that has replaced all tasks. Zero means at once.
func monitorEnd(tx *draft, s *service, config swarm.UpdateConfig) time.Time {
	lastStart := s.settledAt(tx.clock)
	if lastStart.IsZero() {
		return noTime // there is no new task to watch
	}
	monitor := config.Monitor
	if config.Delay >= monitor {
		monitor = config.Delay + time.Second // as in Swarm
	}
	return lastStart.Add(config.Delay + monitor)
}

// startWorkers gives a slot to each free worker: first the retries, then the idle slots, and then the other outdated
// ones. Within each kind, the lowest slot comes first, where Swarm leaves the order to chance.
func startWorkers(tx *draft, s *service, retries openRetries, free int) {
	due := retries.due[:min(free, len(retries.due))]
	for _, num := range due {
		t := updateSlot(tx, s, num)
		if t != nil {
			t.Retry = true
		}
	}
	free -= len(due)
	nums := appendLowest(tx, s, nil, free, &s.idle, &intset.Set{})
	// A running replica is left alone while retries are open, or while another old task has yet to be told to stop.
	if retries.all == 0 && s.dueToStop.Len() == 0 {
		nums = appendLowest(tx, s, nums, free, &s.outdated, &s.idle)
	}
	for _, num := range nums {
		updateSlot(tx, s, num)
	}
}

// appendLowest appends the lowest slots that are in set and not in except, until nums has n.
func appendLowest(tx *draft, s *service, nums []int, n int, set, except *intset.Set) []int {
	from := len(nums)
	for num := range set.All() {
		// The slots of a global service are ordered by node id, so all are needed to find the first n.
		if !s.mode.perNode() && len(nums) >= n {
			break
		}
		if !except.Has(num) {
			nums = append(nums, num)
		}
	}
	tx.sortSlots(s, nums[from:])
	return nums[:min(n, len(nums))]
}

// updateSlot creates a task of the present spec in one slot, and returns it. It returns nil if that has to wait for the
// next pass.
func updateSlot(tx *draft, s *service, num int) *cluster.Task {
	tasks := tx.plannedSlot(s, num) // the newest first
	if len(tasks) == 0 {
		return nil // no task is stored yet
	}
	var serving *cluster.Task
	for _, old := range tasks {
		if old.Running() {
			serving = old // of two that run, the newer one is a retry
		}
	}
	// A task that this pass has created, as for a restart, can be stopped only when it is stored. It need not stop if
	// it is the one old task that start-first allows.
	mayOverlap := s.startsFirst() && serving == nil
	if s.unstored.Has(num) && !mayOverlap {
		return nil
	}
	// t gets its node later in the pass. The ranking then leaves out all old tasks that workers are replacing, although
	// they still run (schedulereplacement.go), so t often gets the node that its predecessor is about to leave.
	t := tx.newTask(s, num)
	t.Replaces = tasks[0].ID
	tx.recordFor(Update, s, t.ID, "created to replace an older task, because the service was updated")
	for _, old := range tasks {
		switch {
		case old == serving && s.startsFirst():
			// t starts at once. A later pass stops old when t runs, and never if t does not.
			t.Replaces = old.ID
		case old == serving:
			// Stop-first. Later passes stop old when t is READY, and release t when old has stopped. So no replica
			// stops for a task that gets no node or image.
			holdBack(t, old)
		case old.Wanted():
			// It serves no requests, so it stops now.
			old = tx.shutdown(old)
			if serving == nil && tx.mayBeRunning(old) {
				holdBack(t, old)
			}
		case serving == nil && t.DesiredState != swarm.TaskStateReady && tx.mayBeRunning(old):
			holdBack(t, old) // it is still stopping
		}
	}
	s.outdated.Put(num, false)
	s.steady.Put(num, false) // its reports are no longer routine, and must mark it
	s.idle.Put(num, false)
	s.replacing.Put(num, true) // the slot occupies a worker
	s.dirty[num] = struct{}{}
	if serving != nil {
		s.handovers[num] = handover{serving.ID, t.ID}
	} else if t.DesiredState == swarm.TaskStateReady {
		tx.timers.set(timerKey{s.id, num}, tx.now.Add(tx.stopTimeout)) // in case the old task hangs
	}
	return t
}
