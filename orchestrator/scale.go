package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// scale changes the number of a replicated service's slots to the number of replicas (swarm-semantics.md, 4.2).
func scale(tx *draft, s *service) {
	want, have := s.replicas(), s.occupied.Len()
	var refilled map[int]bool
	switch {
	case want > have:
		why := fmt.Sprintf("scaled from %d to %d", have, want)
		first, n := extrasSlotsToFill(s, want-have)
		refilled = fillFreeSlots(tx, s, first, n, why)
	case want < have:
		scaleDown(tx, s, want)
	}
	dropEmptySlots(tx, s, refilled)
}

// fillFreeSlots creates n tasks in the lowest free slots from first on. It changes no existing task. It returns the
// slots among them that have history.
func fillFreeSlots(tx *draft, s *service, first, n int, why string) (refilled map[int]bool) {
	d := Decision{Kind: ScaleUp, ServiceID: s.id, Tasks: make([]string, 0, n), Reason: why}
	tx.expectTasks(s, n)
	model := modelForNewSlots(tx, s)
	var history []*cluster.Task
	num := first - 1
	for left := n; left > 0; left-- {
		num = s.occupied.Gap(num + 1) // the next free slot
		if left == 1 {
			num = extrasLastSlot(tx, s, num)
		}
		t := tx.newTask(s, num) // it gets its node later in the pass
		if model != nil {
			copySpec(t, model) // the update is paused, so new replicas get the spec that works
		}
		d.Tasks = append(d.Tasks, t.ID)
		if !s.known.Has(num) {
			continue
		}
		// The slot was used before, and its last task may still be stopping.
		history = tx.tasksOf(s, num, history[:0])
		followHistory(tx, s, t, history)
		if refilled == nil {
			refilled = make(map[int]bool)
		}
		refilled[num] = true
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
	extrasKeepCanary(s, list)
	have := len(list)
	surplus := list[min(want, have):]
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: fmt.Sprintf("scaled from %d to %d", have, want)}
	var tasks []*cluster.Task
	for _, c := range surplus {
		tasks = tx.tasksOf(s, c.num, tasks[:0])
		ended := discardSlot(tx, s, c.num, tasks, have)
		d.Tasks = append(d.Tasks, ended...)
	}
	tx.record(d)
}

// spreadSlot is a slot with what decides whether scaleDown keeps it.
type spreadSlot struct {
	num       int
	running   bool
	preferred bool   // false in Swarm, see extrasPrefer
	node      string // the node of the running task, or else of a wanted one
	copies    int    // slots before this one on the same node
}

func spreadSlotOf(tx *draft, num int, tasks []*cluster.Task) spreadSlot {
	c := spreadSlot{num: num}
	for _, stored := range tasks {
		t := tx.planned(stored)
		if t == nil || !t.Wanted() {
			continue
		}
		c.preferred = c.preferred || extrasPrefer(t)
		if !c.running {
			c.running = t.Running() && !tx.nodes[t.NodeID].lost()
			c.node = t.NodeID
		}
	}
	return c
}

// sortBySpread orders slots so that the first ones run and are spread evenly over the nodes.
func sortBySpread(list []spreadSlot) {
	// Number the slots of each node: those that run first, then by slot number.
	runningFirst := func(a, b spreadSlot) int { return trueFirst(a.running, b.running) }
	slices.SortFunc(list, func(a, b spreadSlot) int {
		return cmp.Or(runningFirst(a, b), trueFirst(a.preferred, b.preferred), a.num-b.num)
	})
	onNode := make(map[string]int)
	for i, c := range list {
		if c.node != "" {
			list[i].copies = onNode[c.node]
			onNode[c.node]++
		}
	}
	// Take the first slot of every node, then the second, and so on. Slots without a node come last.
	slices.SortStableFunc(list, func(a, b spreadSlot) int {
		withNodeFirst := trueFirst(a.node != "", b.node != "")
		return cmp.Or(withNodeFirst, runningFirst(a, b), a.copies-b.copies)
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
