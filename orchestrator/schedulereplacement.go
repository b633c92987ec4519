package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// predecessor returns the task that still runs in the slot of t and will stop for it, nil if there is none.
func (x *pass) predecessor(s *service, t *cluster.Task) *cluster.Task {
	if len(s.handovers) == 0 {
		return nil
	}
	if h := s.handovers[x.slotOf(s, t)]; h.next == t.ID {
		return x.task(h.old)
	}
	return nil
}

// requiredNode returns the only node on which the task may run, "" if the scheduler chooses.
func (x *pass) requiredNode(s *service, t *cluster.Task) string {
	switch {
	case s.mode.perNode():
		return t.NodeID
	case moved(t) && x.predecessor(s, t) != nil:
		return t.Labels[cluster.LabelMovedTo]
	}
	return x.volumeNode(s, t)
}

// scheduleReplacements schedules the tasks of one spec version that are not interchangeable, because they have a
// predecessor or a required node. It returns the other tasks.
func (x *pass) scheduleReplacements(s *service, tasks []*cluster.Task) (others []*cluster.Task) {
	if len(s.handovers) == 0 && s.volume == "" {
		return tasks
	}
	x.fillEndpoints(s, tasks)
	var bound, free []*cluster.Task
	for _, t := range tasks {
		switch node, old := x.requiredNode(s, t), x.predecessor(s, t); {
		case old == nil && (node == "" || s.mode.perNode()):
			others = append(others, t)
		case node != "":
			bound = append(bound, t)
		default:
			free = append(free, t)
		}
	}
	// A task that waits for its predecessor may use what the predecessor has. The two count as one on a common node,
	// but only here: other tasks must not get what the predecessor still uses.
	var lenders []*cluster.Task
	schedule := func(t *cluster.Task, preferred string, why *scheduler.Decision) {
		old := x.predecessor(s, t)
		if old == nil || !waitsFor(t, old) {
			x.scheduleOne(s, t, preferred, why)
			return
		}
		x.accounts.SetTask(old, nil)
		if x.scheduleOne(s, t, preferred, why) == old.NodeID {
			lenders = append(lenders, old)
		} else {
			x.accounts.SetTask(nil, old)
		}
	}
	for _, t := range bound {
		schedule(t, "", nil)
	}
	if len(free) > 0 {
		x.countAgain(lenders)
		lenders = nil
		nodes, why := x.evenNodes(s, free)
		for i, t := range free {
			schedule(t, nodes[i], why)
		}
	}
	x.countAgain(lenders)
	return others
}

// countAgain gives tasks back to the scheduler that were left out of its accounts.
func (x *pass) countAgain(tasks []*cluster.Task) {
	for _, t := range tasks {
		x.accounts.SetTask(nil, t)
	}
}

// evenNodes returns for each task the node that it would get if all predecessors had stopped, "" for none. To count
// them would send new tasks away from the very nodes that are about to have too few.
func (x *pass) evenNodes(s *service, tasks []*cluster.Task) ([]string, *scheduler.Decision) {
	var leaving []*cluster.Task
	for _, h := range s.handovers {
		if old := x.task(h.old); old != nil && old.Live() {
			x.accounts.SetTask(old, nil)
			leaving = append(leaving, old)
		}
	}
	res := x.accounts.Place(scheduler.Group{Task: tasks[0], N: len(tasks)}, x.now)
	x.accounts.Unbook(res.Placements)
	x.countAgain(leaving)
	places := make(map[string]int)
	for _, pl := range res.Placements {
		places[pl.NodeID]++
	}
	nodes := make([]string, len(tasks))
	var moving []int
	for i, t := range tasks {
		if node := x.predecessor(s, t).NodeID; places[node] > 0 {
			nodes[i] = node
			places[node]--
		} else {
			moving = append(moving, i)
		}
	}
	for _, pl := range res.Placements {
		if places[pl.NodeID] > 0 {
			nodes[moving[0]], moving = pl.NodeID, moving[1:]
			places[pl.NodeID]--
		}
	}
	return nodes, &res.Decision
}

// bookNode books a node for one task: its required node, or else the preferred one if the task fits there, or else the
// best one. The decision is nil unless the scheduler chose. If no node is booked, lack says why.
func (x *pass) bookNode(
	s *service, t *cluster.Task, preferred string,
) (pl scheduler.Placement, d *scheduler.Decision, lack string) {
	if node := x.volumeNode(s, t); node != "" {
		pl, lack = x.bookVolumeNode(s, t, x.nodes[node])
		return pl, nil, lack
	}
	if node := x.requiredNode(s, t); node != "" {
		pl, lack = x.accounts.Check(t, node, x.now)
		return pl, nil, lack
	}
	if pl, lack = x.accounts.Check(t, preferred, x.now); lack == "" {
		return pl, nil, ""
	}
	res := x.accounts.Place(scheduler.Group{Task: t, N: 1}, x.now)
	if len(res.Placements) > 0 {
		pl = res.Placements[0]
	}
	return pl, &res.Decision, res.Explanation
}

// scheduleOne assigns a task to a node and returns the node, "" if the task stays pending. why explains the preferred
// node.
func (x *pass) scheduleOne(s *service, t *cluster.Task, preferred string, why *scheduler.Decision) string {
	pl, decision, lack := x.bookNode(s, t, preferred)
	if lack != "" {
		x.keepPending(s, t, swarm.TaskStatePending, messagePending, lack)
		if t.CreatedAt.IsZero() {
			x.record(Decision{Kind: Wait, ServiceID: s.id, Tasks: []string{t.ID}, Reason: lack, Placement: decision})
		}
		return ""
	}
	message, reason := messageAssigned, "assigned to "+hostname(x.nodes[pl.NodeID])
	switch {
	case decision != nil:
		why = decision
	case s.mode.perNode():
		message = messagePreassigned
	case moved(t):
		reason += " by a rebalance"
	case x.volumeNode(s, t) != "":
		reason += ", which has its volume " + s.volume
	}
	if err := x.assign(t, pl, x.networksOf(s, t), message); err != "" {
		x.accounts.Unbook([]scheduler.Placement{pl})
		x.keepPending(s, t, swarm.TaskStateNew, "created", err)
		return ""
	}
	x.record(Decision{Kind: Place, ServiceID: s.id, Tasks: []string{t.ID}, Reason: reason, Placement: why})
	return pl.NodeID
}
