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
func (sl *slot) wakeAt(at time.Time) {
	if sl.wake.IsZero() || at.Before(sl.wake) {
		sl.wake = at
	}
}

// reconcileSlots reconciles the marked slots of a service, or all of them.
func (x *pass) reconcileSlots(s *service) {
	if !s.all {
		nums := slices.AppendSeq(make([]int, 0, len(s.dirty)), maps.Keys(s.dirty))
		clear(s.dirty)
		x.sortSlots(s, nums)
		var tasks []*cluster.Task
		for _, num := range nums {
			tasks = x.tasksOf(s, num, tasks[:0])
			x.reconcileSlot(s, num, tasks)
		}
		return
	}
	s.all = false
	clear(s.dirty)
	s.forgetSlots()
	if s.mode.perNode() {
		x.reconcileAllNodes(s)
		return
	}
	x.eachSlot(s, func(num int, tasks []*cluster.Task) { x.reconcileSlot(s, num, tasks) })
}

// eachSlot calls f with the stored tasks of every slot of a replicated service or job. f must not keep the slice.
func (x *pass) eachSlot(s *service, f func(num int, tasks []*cluster.Task)) {
	var tasks []*cluster.Task
	for t := range x.snap.TasksOfService(s.id) {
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

// sortSlots orders slots by number. Those of a global service are ordered by node id, because the numbers of nodes
// depend on chance.
func (x *pass) sortSlots(s *service, nums []int) {
	if !s.mode.perNode() {
		slices.Sort(nums)
		return
	}
	slices.SortFunc(nums, func(a, b int) int { return cmp.Compare(x.byNumber[a].id, x.byNumber[b].id) })
}

// tasksOf appends the stored tasks of a slot to buf.
func (x *pass) tasksOf(s *service, num int, buf []*cluster.Task) []*cluster.Task {
	if !s.mode.perNode() {
		return slices.AppendSeq(buf, x.snap.TasksOfSlot(s.id, num))
	}
	for t := range x.snap.TasksOfNode(x.byNumber[num].id) {
		if t.ServiceID == s.id {
			buf = append(buf, t)
		}
	}
	return buf
}

// reconcileSlot makes the changes that bring one slot closer to the service's spec. It restarts tasks that ended,
// releases tasks that were held back, stops tasks that were replaced and removes old history. Then it updates what the
// service knows about the slot.
func (x *pass) reconcileSlot(s *service, num int, stored []*cluster.Task) {
	before := x.changes
	sl := slot{service: s, num: num, tasks: x.slotTasks[:0]}
	x.cancelFailedMoves(s, stored)
	record := s.dataRecord(stored)
	for _, t := range stored {
		t := x.planned(t)
		switch {
		case t == nil:
		case t.DesiredState == swarm.TaskStateRemove:
			x.discardExcept(t, record)
			sl.keepEarlierRun(x.planned(t))
		case !s.inCurrentRun(t):
			if x.endEarlierRun(s, t) {
				x.recordFor(ScaleDown, s, t.ID, "the job was started again, and the task belongs to an earlier run")
			}
			sl.keepEarlierRun(x.planned(t))
		case !t.Wanted() && cluster.Before(t.Status.State, swarm.TaskStateAssigned):
			sl.tasks = append(sl.tasks, x.shutdown(t))
		case t.Live() && x.node(t.NodeID).obj == nil && !s.mode.perNode():
			sl.tasks = append(sl.tasks, x.orphan(t))
		default:
			sl.tasks = append(sl.tasks, t)
		}
	}
	newestFirst(sl.tasks)
	if s.mode.perNode() {
		sl.node = x.byNumber[num]
	}
	x.withdrawUnstarted(&sl)
	switch {
	case x.vacateNode(&sl):
	case s.mode.job():
		x.reconcileJobSlot(&sl)
	case sl.node != nil:
		x.reconcileNodeSlot(&sl)
	case !x.drainStartFirst(&sl):
		x.restartSlot(&sl)
	}
	x.stopReplaced(&sl)
	x.release(&sl)
	x.trimHistory(&sl)
	x.recordSlot(&sl)
	x.slotTasks = sl.tasks
	if x.changes != before {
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
func (x *pass) orphan(t *cluster.Task) *cluster.Task {
	return x.setStatus(t, swarm.TaskStateOrphaned, "Task belonged to a node that has been deleted", t.Status.Err)
}

// recordSlot updates what the service knows about the slot.
func (x *pass) recordSlot(sl *slot) {
	s, num := sl.service, sl.num
	s.forgetSlot(num)
	x.timers.set(timerKey{s.id, num}, sl.wake)
	if s.mode.job() {
		x.recordJobSlot(sl)
		return
	}
	var wanted, current int
	for _, t := range sl.tasks {
		if t.Wanted() {
			wanted++
			if !x.outdated(sl.service, t) {
				current++
			}
		}
	}
	present := wanted > 0
	outdated := wanted > 0 && current == 0 && !x.updateGaveUp(sl)
	if wanted == 0 && len(sl.tasks) > 0 && !mayRestart(sl.tasks[0], sl.tasks) {
		present = true // the task stays as it is until the service is deployed again
		outdated = x.outdated(sl.service, sl.tasks[0])
	}
	if n := sl.node; !n.lost() && (n.paused() || n.obj.EngineGone()) {
		outdated = false // a new task could not start and would hold up the other nodes; this node follows later
	}
	s.known.Put(num, len(sl.tasks) > 0)
	s.occupied.Put(num, present)
	s.outdated.Put(num, outdated)
	s.idle.Put(num, outdated && !slices.ContainsFunc(sl.tasks, (*cluster.Task).Running))
	x.recordHandover(sl)
	x.recordTrial(sl)
	sl.recordMove()
	tr, onTrial := s.trials[num]
	busy := x.recordUpdate(sl) || s.replacing.Has(num) || onTrial && tr.since.IsZero()
	if wanted == 1 && current == 1 && !busy {
		s.steady.Put(num, slices.ContainsFunc(sl.tasks, func(t *cluster.Task) bool {
			return t.DesiredState == s.mode.goal() && t.Live() && !t.CreatedAt.IsZero()
		}))
	}
}
