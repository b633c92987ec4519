package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// scale changes the number of a replicated service's slots to the number of replicas (swarm-semantics.md, 4.2).
func (x *pass) scale(s *service) {
	var refilled map[int]bool
	switch want, have := s.replicas(), s.occupied.Len(); {
	case want > have:
		refilled = x.fillFreeSlots(s, 1, want-have, fmt.Sprintf("scaled from %d to %d", have, want))
	case want < have:
		x.scaleDown(s, want)
	}
	x.dropEmptySlots(s, refilled)
}

// fillFreeSlots creates n tasks in the lowest free slots from first on. It changes no existing task. It returns the
// slots among them that have history.
func (x *pass) fillFreeSlots(s *service, first, n int, why string) (refilled map[int]bool) {
	d := Decision{Kind: ScaleUp, ServiceID: s.id, Tasks: make([]string, 0, n), Reason: why}
	x.created = slices.Grow(x.created, n)
	g := x.groupOf(s)
	g.tasks = slices.Grow(g.tasks, n)
	waits := !s.mode.job() || x.now.Before(x.earlierRunDeadline(s))
	model := x.modelForNewSlots(s)
	var buf []*cluster.Task
	for num := s.occupied.Gap(first); n > 0; num, n = s.occupied.Gap(num+1), n-1 {
		t := x.newTask(s, num)
		if model != nil {
			copySpec(t, model)
		}
		d.Tasks = append(d.Tasks, t.ID)
		if !s.known.Has(num) {
			continue
		}
		if refilled == nil {
			refilled = make(map[int]bool)
		}
		refilled[num] = true
		// The new task waits until the old task in the slot has stopped.
		buf = x.tasksOf(s, num, buf[:0])
		for _, old := range buf {
			if old = x.planned(old); old != nil && x.mayBeRunning(old) && waits {
				t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady
			}
		}
		x.resumeCutOff(s, t, buf)
		s.dirty[num] = struct{}{} // reconcile the slot when the task is committed
	}
	x.record(d)
	return refilled
}

// scaleDown keeps the slots whose tasks run, and of these the ones that are spread best. It ends the others.
func (x *pass) scaleDown(s *service, want int) {
	var list []spreadSlot
	x.eachSlot(s, func(num int, tasks []*cluster.Task) {
		if s.occupied.Has(num) {
			list = append(list, x.spreadSlotOf(num, tasks))
		}
	})
	sortBySpread(list)
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: fmt.Sprintf("scaled from %d to %d", len(list), want)}
	var tasks []*cluster.Task
	for _, c := range list[min(want, len(list)):] {
		tasks = x.tasksOf(s, c.num, tasks[:0])
		d.Tasks = append(d.Tasks, x.discardSlot(s, c.num, tasks)...)
	}
	x.record(d)
}

// spreadSlot is a slot with what decides whether scaleDown keeps it.
type spreadSlot struct {
	num     int
	running bool
	node    string // the node of the running task, or else of a wanted one
	copies  int    // slots before this one on the same node; -1 without a node
}

func (x *pass) spreadSlotOf(num int, tasks []*cluster.Task) spreadSlot {
	c := spreadSlot{num: num, copies: -1}
	for _, t := range tasks {
		if t = x.planned(t); t == nil || !t.Wanted() {
			continue
		}
		if !c.running {
			c.running, c.node = t.Running(), t.NodeID
		}
	}
	return c
}

// sortBySpread orders slots so that the first ones run and are spread evenly over the nodes. Low slot numbers come
// first on each node.
func sortBySpread(list []spreadSlot) {
	runningFirst := func(a, b spreadSlot) int {
		switch {
		case a.running == b.running:
			return 0
		case a.running:
			return -1
		}
		return 1
	}
	slices.SortFunc(list, func(a, b spreadSlot) int { return cmp.Or(runningFirst(a, b), a.num-b.num) })
	onNode := make(map[string]int)
	for i := range list {
		if c := &list[i]; c.node != "" {
			c.copies = onNode[c.node]
			onNode[c.node]++
		}
	}
	slices.SortStableFunc(list, func(a, b spreadSlot) int {
		if (a.copies < 0) != (b.copies < 0) {
			return b.copies - a.copies
		}
		return cmp.Or(runningFirst(a, b), a.copies-b.copies)
	})
}

// discardSlot ends all tasks of a slot, including those that this pass has created. It returns the ids of the stored
// ones that were wanted.
func (x *pass) discardSlot(s *service, num int, tasks []*cluster.Task) (ended []string) {
	record := s.dataRecord(tasks)
	for _, t := range tasks {
		if x.discardExcept(x.planned(t), record) {
			ended = append(ended, t.ID)
		}
	}
	if g := x.groups[s]; g != nil && slices.ContainsFunc(g.tasks, func(t *cluster.Task) bool { return t.Slot == num }) {
		g.tasks = slices.DeleteFunc(g.tasks, func(t *cluster.Task) bool { return t.Slot == num })
		x.created = slices.DeleteFunc(x.created, func(t *cluster.Task) bool { return t.ServiceID == s.id && t.Slot == num })
	}
	s.forgetSlot(num)
	s.dirty[num] = struct{}{}
	x.timers.set(timerKey{s.id, num}, noTime)
	return ended
}

// dropEmptySlots removes the history of slots that have no wanted task and were not filled again.
func (x *pass) dropEmptySlots(s *service, refilled map[int]bool) {
	if s.known.Len() == s.occupied.Len() {
		return
	}
	var tasks []*cluster.Task
	for num := s.known.Next(0); num >= 0; num = s.known.Next(num + 1) {
		if s.occupied.Has(num) || refilled[num] {
			continue
		}
		tasks = x.tasksOf(s, num, tasks[:0])
		record := s.dataRecord(tasks)
		for _, t := range tasks {
			x.discardExcept(x.planned(t), record)
		}
		s.forgetSlot(num)
		s.dirty[num] = struct{}{}
	}
}
