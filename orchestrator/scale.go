package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A slot is one numbered replica with its task history. It is known if it has any task, and occupied if it has a wanted
// task (one that was not told to stop) or must not be restarted. tx is the draft transaction that collects the changes.

// scale changes the number of a replicated service's slots to the number of replicas (swarm-semantics.md, 4.2).
func scale(tx *draft, s *service) {
	var refilled map[int]bool
	switch want, have := s.replicas(), s.occupied.Len(); {
	case want > have:
		refilled = fillFreeSlots(tx, s, 1, want-have, fmt.Sprintf("scaled from %d to %d", have, want))
	case want < have:
		scaleDown(tx, s, want)
	}
	dropEmptySlots(tx, s, refilled)
	markSingle(tx, s)
}

// fillFreeSlots creates n tasks in the lowest free slots from first on. It changes no existing task. It returns the
// slots among them that have history.
func fillFreeSlots(tx *draft, s *service, first, n int, why string) (refilled map[int]bool) {
	d := Decision{Kind: ScaleUp, ServiceID: s.id, Tasks: make([]string, 0, n), Reason: why}
	tx.created = slices.Grow(tx.created, n)
	g := tx.groupOf(s)
	g.tasks = slices.Grow(g.tasks, n)
	waits := !s.mode.job() || tx.now.Before(earlierRunDeadline(tx, s))
	model := modelForNewSlots(tx, s)
	var buf []*cluster.Task
	// A single replica that was scaled to 0 has its replica volumes under its old number.
	last := 0
	if s.mode == replicated && s.occupied.Len() == 0 && s.inStack() {
		last = volumeplace.SingleSlot(tx.snap, s.obj)
	}
	for num := s.occupied.Gap(first); n > 0; num, n = s.occupied.Gap(num+1), n-1 {
		if n == 1 {
			num = max(num, last)
		}
		t := tx.newTask(s, num)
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
		buf = tx.tasksOf(s, num, buf[:0])
		for _, old := range buf {
			if old = tx.planned(old); old != nil && tx.mayBeRunning(old) && waits {
				t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady
			}
		}
		retryAfterPartialCommit(tx, s, t, buf)
		s.dirty[num] = struct{}{} // reconcile the slot when the task is committed
	}
	tx.record(d)
	return refilled
}

// scaleDown keeps the slots whose tasks run, and of these the ones that are spread best. It ends the others.
func scaleDown(tx *draft, s *service, want int) {
	var list []spreadSlot
	eachSlot(tx.snap, s, func(num int, tasks []*cluster.Task) {
		if s.occupied.Has(num) {
			list = append(list, spreadSlotOf(tx, num, tasks))
		}
	})
	sortBySpread(list)
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: fmt.Sprintf("scaled from %d to %d", len(list), want)}
	var tasks []*cluster.Task
	for _, c := range list[min(want, len(list)):] {
		tasks = tx.tasksOf(s, c.num, tasks[:0])
		if len(list) > 1 {
			leaveReplicaVolumes(tx, tasks)
		}
		d.Tasks = append(d.Tasks, discardSlot(tx, s, c.num, tasks)...)
	}
	tx.record(d)
}

// spreadSlot is a slot with what decides whether scaleDown keeps it.
type spreadSlot struct {
	num     int
	running bool
	single  bool   // it has the data of what was the only replica
	node    string // the node of the running task, or else of a wanted one
	copies  int    // slots before this one on the same node; -1 without a node
}

func spreadSlotOf(tx *draft, num int, tasks []*cluster.Task) spreadSlot {
	c := spreadSlot{num: num, copies: -1}
	for _, t := range tasks {
		if t = tx.planned(t); t == nil || !t.Wanted() {
			continue
		}
		c.single = c.single || replicadata.WasSingle(t)
		if !c.running {
			c.running, c.node = t.Running() && !tx.nodes[t.NodeID].lost(), t.NodeID
		}
	}
	return c
}

// sortBySpread orders slots so that the first ones run and are spread evenly over the nodes. What was the only
// replica comes first on its node, and then low slot numbers.
func sortBySpread(list []spreadSlot) {
	runningFirst := func(a, b spreadSlot) int { return trueFirst(a.running, b.running) }
	slices.SortFunc(list, func(a, b spreadSlot) int {
		return cmp.Or(runningFirst(a, b), trueFirst(a.single, b.single), a.num-b.num)
	})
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

// trueFirst compares two conditions so that what meets its condition is sorted first.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// discardSlot ends all tasks of a slot, including those that this pass has created. It returns the ids of the stored
// ones that were wanted.
func discardSlot(tx *draft, s *service, num int, tasks []*cluster.Task) (ended []string) {
	record := s.dataRecord(tx.snap, tasks)
	for _, t := range tasks {
		if tx.discardExcept(tx.planned(t), record) {
			ended = append(ended, t.ID)
		}
	}
	tx.dropCreated(s, num)
	s.forgetSlot(num)
	s.dirty[num] = struct{}{}
	tx.timers.set(timerKey{s.id, num}, noTime)
	return ended
}

// dropEmptySlots removes the history of slots that have no wanted task and were not filled again.
func dropEmptySlots(tx *draft, s *service, refilled map[int]bool) {
	if s.known.Len() == s.occupied.Len() {
		return
	}
	var tasks []*cluster.Task
	for num := range s.known.All() {
		if s.occupied.Has(num) || refilled[num] {
			continue
		}
		tasks = tx.tasksOf(s, num, tasks[:0])
		record := s.dataRecord(tx.snap, tasks)
		for _, t := range tasks {
			tx.discardExcept(tx.planned(t), record)
		}
		s.forgetSlot(num)
		s.dirty[num] = struct{}{}
	}
}
