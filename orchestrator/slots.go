package orchestrator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// slot is one slot of a service during a pass.
type slot struct {
	*service
	num int
	// node is the node of this slot in a global service or job, nil in other services.
	node *node
	// tasks are the slot's tasks as the pass has changed them, newest first, without tasks to be removed.
	tasks []*cluster.Task
	// earlierRuns are a job's tasks of earlier runs that have not stopped yet.
	earlierRuns []*cluster.Task
	// wake is when a pass must look at the slot again even if nothing changes.
	wake time.Time
	// leaving is a running task whose stop-first replacement is ready.
	leaving *cluster.Task
}

// wakeAt makes a pass look at the slot again at that time, or earlier if it was set earlier.
func (sl *slot) wakeAt(at time.Time) { sl.wake = earlier(sl.wake, at) }

// stopTask shuts down the i-th task of a slot, and records why.
func stopTask(tx *draft, sl *slot, i int, kind Kind, why string) {
	sl.tasks[i] = tx.shutdown(sl.tasks[i])
	tx.recordFor(kind, sl.service, sl.tasks[i].ID, why)
}

// reconcileSlots reconciles the marked slots of a service, or all of them.
func reconcileSlots(tx *draft, s *service) {
	if !s.all {
		nums := slices.AppendSeq(make([]int, 0, len(s.dirty)), maps.Keys(s.dirty))
		clear(s.dirty)
		tx.sortSlots(s, nums)
		var tasks []*cluster.Task
		for _, num := range nums {
			tasks = tx.tasksOf(s, num, tasks[:0])
			reconcileSlot(tx, s, num, tasks)
		}
		return
	}
	s.all = false
	clear(s.dirty)
	s.forgetSlots()
	if s.mode.perNode() {
		reconcileAllNodes(tx, s)
		return
	}
	eachSlot(tx.snap, s, func(num int, tasks []*cluster.Task) { reconcileSlot(tx, s, num, tasks) })
}

// eachSlot calls f with the stored tasks of every slot of a replicated service or job. f must not keep the slice.
func eachSlot(snap *cluster.Snapshot, s *service, f func(num int, tasks []*cluster.Task)) {
	var tasks []*cluster.Task
	for t := range snap.TasksOfService(s.id) {
		if len(tasks) > 0 && tasks[0].Slot != t.Slot {
			f(tasks[0].Slot, tasks)
			tasks = tasks[:0]
		}
		tasks = append(tasks, t)
	}
	if len(tasks) > 0 {
		f(tasks[0].Slot, tasks)
	}
}

// tasksOf appends the stored tasks of a slot to buf.
func (tx *draft) tasksOf(s *service, num int, buf []*cluster.Task) []*cluster.Task {
	if !s.mode.perNode() {
		return slices.AppendSeq(buf, tx.snap.TasksOfSlot(s.id, num))
	}
	for t := range tx.snap.TasksOfNode(tx.byNumber[num].id) {
		if t.ServiceID == s.id {
			buf = append(buf, t)
		}
	}
	return buf
}

// plannedSlot returns the stored tasks of a slot as the pass has changed them, newest first, except discarded ones.
func (tx *draft) plannedSlot(s *service, num int) []*cluster.Task {
	stored := tx.tasksOf(s, num, nil)
	tasks := stored[:0]
	for _, t := range stored {
		if t = tx.planned(t); t != nil && t.DesiredState != swarm.TaskStateRemove {
			tasks = append(tasks, t)
		}
	}
	newestFirst(tasks)
	return tasks
}

// reconcileSlot makes the changes that bring one slot closer to the service's spec. It restarts tasks that ended,
// releases tasks that were held back, stops tasks that were replaced and removes old history. Then it updates what the
// service knows about the slot.
func reconcileSlot(tx *draft, s *service, num int, stored []*cluster.Task) {
	before := tx.changes
	sl := slot{service: s, num: num, tasks: tx.slotTasks[:0]}
	cancelFailedMoves(tx, s, stored)
	record := s.dataRecord(tx.snap, stored)
	for _, t := range stored {
		t := tx.planned(t)
		switch {
		case t == nil:
		case t.DesiredState == swarm.TaskStateRemove && showsCutWork(tx, &sl, t):
		case t.DesiredState == swarm.TaskStateRemove:
			tx.discardExcept(t, record)
			sl.keepEarlierRun(tx.planned(t))
		case !s.inCurrentRun(t):
			if endEarlierRun(tx, s, t, tx.historyLimit) {
				tx.recordFor(ScaleDown, s, t.ID, "the job was started again, and the task belongs to an earlier run")
			}
			sl.keepEarlierRun(tx.planned(t))
		case !t.Wanted() && cluster.Before(t.Status.State, swarm.TaskStateAssigned):
			sl.tasks = append(sl.tasks, tx.shutdown(t))
		case t.Live() && tx.node(t.NodeID).obj == nil && !s.mode.perNode():
			sl.tasks = append(sl.tasks, orphan(tx, t))
		default:
			sl.tasks = append(sl.tasks, t)
		}
	}
	newestFirst(sl.tasks)
	if s.mode.perNode() {
		sl.node = tx.byNumber[num]
	}
	withdrawUnstarted(tx, &sl)
	repeatFailedPull(tx, &sl)
	switch {
	case vacateNode(tx, &sl):
	case s.mode.job():
		reconcileJobSlot(tx, &sl)
	case sl.node != nil:
		reconcileNodeSlot(tx, &sl)
	case !drainStartFirst(tx, &sl):
		restartSlot(tx, &sl)
	}
	stopReplaced(tx, &sl)
	release(tx, &sl)
	updateHostData(tx, &sl)
	reconcileReplicaVolumes(tx, &sl)
	endWaitForHolder(tx, &sl)
	endWaitForNode(tx, &sl)
	trimHistory(tx, &sl, tx.historyLimit)
	recordSlot(tx, &sl)
	tx.slotTasks = sl.tasks
	if tx.changes != before {
		s.dirty[num] = struct{}{}
	}
}

// newestFirst orders the stored tasks of a slot by creation time, the newest first. The clocks of leaders may differ or
// stand still, so a task that no other task replaces comes first whatever its time is.
func newestFirst(tasks []*cluster.Task) {
	slices.SortFunc(tasks, func(a, b *cluster.Task) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	for i, t := range tasks {
		if slices.ContainsFunc(tasks, func(o *cluster.Task) bool { return o.Replaces == t.ID }) {
			continue
		}
		copy(tasks[1:i+1], tasks[:i])
		tasks[0] = t
		return
	}
}

// orphan ends a task whose node was removed from the cluster. No agent will ever report on the task.
func orphan(tx *draft, t *cluster.Task) *cluster.Task {
	return tx.setStatus(t, swarm.TaskStateOrphaned, "Task belonged to a node that has been deleted", t.Status.Err)
}

// recordSlot updates what the service knows about the slot.
func recordSlot(tx *draft, sl *slot) {
	s, num := sl.service, sl.num
	s.forgetSlot(num)
	tx.timers.set(timerKey{s.id, num}, sl.wake)
	if s.mode.job() {
		recordJobSlot(tx, sl)
		return
	}
	var wanted, current int
	for _, t := range sl.tasks {
		if t.Wanted() {
			wanted++
			if !tx.outdated(sl.service, t) {
				current++
			}
		}
	}
	present := wanted > 0
	outdated := wanted > 0 && current == 0 && !updateGaveUp(tx, sl)
	if wanted == 0 && sl.outOfRestarts() {
		present = true // the task stays as it is until the service is deployed again
		outdated = tx.outdated(sl.service, sl.tasks[0])
	}
	if n := sl.node; n != nil && n.refusesNewTasks() {
		outdated = false // a new task could not start and would hold up the other nodes; this node follows later
	}
	s.known.Put(num, len(sl.tasks) > 0)
	s.unstored.Put(num, slices.ContainsFunc(sl.tasks, func(t *cluster.Task) bool { return t.CreatedAt.IsZero() }))
	s.occupied.Put(num, present)
	s.outdated.Put(num, outdated)
	s.idle.Put(num, outdated && !slices.ContainsFunc(sl.tasks, (*cluster.Task).Running))
	recordHandover(tx, sl)
	recordRetry(tx, sl)
	sl.recordMove()
	r, retried := s.retries[num]
	awaitsRetry := retried && r.since.IsZero()
	busy := recordUpdate(tx, sl) || s.replacing.Has(num) || awaitsRetry
	if wanted == 1 && current == 1 && !busy {
		s.steady.Put(num, slices.ContainsFunc(sl.tasks, func(t *cluster.Task) bool {
			return t.DesiredState == s.mode.goal() && t.Live() && !t.CreatedAt.IsZero()
		}))
	}
}
