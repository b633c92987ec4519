package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file schedules the tasks that must be placed one at a time, because their node depends on the task that they
// replace, on volumes (a volumeplace.Destination) or on related services.

// predecessor returns the task that still runs in the slot of t and will stop for it, nil if there is none.
func predecessor(tx *draft, s *service, t *cluster.Task) *cluster.Task {
	if len(s.handovers) == 0 {
		return nil
	}
	if h := s.handovers[tx.slotOf(s, t)]; h.next == t.ID {
		return tx.task(h.old)
	}
	return nil
}

// requiredNode returns the only node on which the task may run, "" if its volumes or the scheduler choose.
func requiredNode(tx *draft, s *service, t *cluster.Task) string {
	switch {
	case s.mode.perNode():
		return t.NodeID
	case moved(t) && predecessor(tx, s, t) != nil:
		return t.Labels[cluster.LabelMovedTo]
	}
	return ""
}

// scheduleReplacements schedules the tasks of one spec version that are not interchangeable, because they have a
// predecessor, a required node, a local volume, a placement group or nodes to avoid. It returns the other tasks.
func (pc *placer) scheduleReplacements(s *service, tasks []*cluster.Task) (others []*cluster.Task) {
	avoids := func(t *cluster.Task) bool { return !s.mode.perNode() && len(nodesToAvoid(pc.tx, s, t)) > 0 }
	isBound := s.inGroup() || volumeplace.HasVolumes(tasks[0]) || len(nodesOfMembers(pc.tx, s)) > 0
	isBound = isBound || restrictsNodes(volumeplace.Destination{}.WithSources(pc.tx.snap, s.obj, tasks[0]))
	keepsPlace := func(t *cluster.Task) bool { return pc.formerNode(s, t, volumeplace.Destination{}) != "" }
	hasPast := func(t *cluster.Task) bool {
		return avoids(t) || holderFor(pc.tx, s, t) != nil || nodeOfBindMounts(pc.tx, s, t) != "" || keepsPlace(t)
	}
	if len(s.handovers) == 0 && !isBound && !slices.ContainsFunc(tasks, hasPast) {
		return tasks
	}
	pc.fillEndpoints(s, tasks)
	// A task that waits for its predecessor may use what the predecessor has. The two count as one on a common node,
	// but only here: other tasks must not get what the predecessor still uses.
	var lenders []*cluster.Task
	schedule := func(t *cluster.Task, v volumeplace.Destination, preferred string, why *scheduler.Decision) {
		old := predecessor(pc.tx, s, t)
		if old != nil && !waitsFor(t, old) && pc.mustStopFirst(s, t, old, v) {
			t = pc.stopFirst(s, t)
		}
		if old == nil || !waitsFor(t, old) {
			defer pc.tx.accounts.Vacate(pc.formerNode(s, t, v))()
			pc.scheduleOne(s, t, v, preferred, why)
			return
		}
		pc.inPlaceOf(old, func() {
			if pc.scheduleOne(s, t, v, preferred, why) == old.NodeID {
				lenders = append(lenders, old)
			} else {
				pc.tx.accounts.SetTask(nil, old)
			}
		})
	}
	var free []*cluster.Task
	alike := false // the volumes leave the remaining tasks without a home to the scheduler
	for _, t := range tasks {
		var v volumeplace.Destination
		if !alike || len(t.Labels) > 0 {
			v = destination(pc.tx, s, t)
			if v.Alike && len(v.Avoid) == 0 {
				alike = true
			}
		}
		v = pc.withReplicaVolumes(s, t, v)
		byVolumes := restrictsNodes(v) || placedOneByOne(pc.tx, s)
		node, old := requiredNode(pc.tx, s, t), predecessor(pc.tx, s, t)
		isPinnedReplacement := old != nil && node != ""
		switch {
		case byVolumes || avoids(t) || isPinnedReplacement || keepsPlace(t):
			schedule(t, v, v.Prefer, nil)
		case old == nil:
			others = append(others, t)
		default:
			free = append(free, t)
		}
	}
	if len(free) > 0 {
		pc.restoreToAccounts(lenders)
		lenders = nil
		nodes, why := pc.evenNodes(s, free)
		for i, t := range free {
			schedule(t, volumeplace.Destination{}, nodes[i], why)
		}
	}
	pc.restoreToAccounts(lenders)
	return others
}

// restrictsNodes reports whether a task's volumes have any say in where or when it starts.
func restrictsNodes(v volumeplace.Destination) bool {
	namesNode := v.Node != "" || v.Prefer != ""
	addsConstraints := len(v.Avoid)+len(v.Suit) > 0
	return namesNode || addsConstraints || v.Wait != ""
}

// placedOneByOne reports whether the node for each task of the service depends on where related tasks are.
func placedOneByOne(tx *draft, s *service) bool {
	if s.mode == replicatedJob && volumeplace.Stays(s.obj) {
		return true // the first task of a job decides for the others, which need the same volume
	}
	return len(nodesOfMembers(tx, s)) > 0 // the members of a replicated store are placed apart
}

// restoreToAccounts gives tasks back to the scheduler that were left out of its accounts.
func (pc *placer) restoreToAccounts(tasks []*cluster.Task) {
	for _, t := range tasks {
		pc.tx.accounts.SetTask(nil, t)
	}
}

// evenNodes returns for each task the node that it would get if all predecessors had stopped, "" for none. To count
// them would send new tasks away from the very nodes that are about to have too few.
func (pc *placer) evenNodes(s *service, tasks []*cluster.Task) ([]string, *scheduler.Decision) {
	var leaving []*cluster.Task
	for _, h := range s.handovers {
		if old := pc.tx.task(h.old); old != nil && old.Live() {
			pc.tx.accounts.SetTask(old, nil)
			leaving = append(leaving, old)
		}
	}
	res := pc.tx.accounts.Place(scheduler.Group{Task: tasks[0], N: len(tasks)}, pc.tx.now)
	pc.tx.accounts.Unbook(res.Placements)
	pc.restoreToAccounts(leaving)
	places := make(map[string]int)
	for _, pl := range res.Placements {
		places[pl.NodeID]++
	}
	nodes := make([]string, len(tasks))
	var moving []int
	for i, t := range tasks {
		if node := predecessor(pc.tx, s, t).NodeID; places[node] > 0 {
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

// bookNode books a node for one task: that of its volumes or its required node, or else the preferred one if the task
// fits there, or else the best one. The decision is nil unless the scheduler chose. If no node is booked, lack says
// why.
func (pc *placer) bookNode(
	s *service, t *cluster.Task, v volumeplace.Destination, preferred string,
) (pl scheduler.Placement, d *scheduler.Decision, lack string) {
	switch node := requiredNode(pc.tx, s, t); {
	case v.Wait != "":
		return pl, nil, v.Wait
	case s.mode.perNode():
		pl, lack = pc.bookOwnNode(t)
		return pl, nil, lack
	case v.Node != "":
		pl, lack = pc.bookVolumeNode(s, t, v)
		return pl, nil, lack
	case node != "":
		pl, lack = pc.tx.accounts.Check(constrained(t, v.Avoid), node, pc.tx.now)
		return pl, nil, lack
	}
	t = constrained(t, v.Avoid)
	if pl, lack = pc.check(t, preferred); lack == "" {
		return pl, nil, ""
	}
	if nodes := nodesToAvoid(pc.tx, s, t); len(nodes) > 0 {
		if res := pc.placeExcept(constrained(t, v.Suit), nodes); len(res.Placements) > 0 {
			return res.Placements[0], nil, "" // the decision would show those nodes as unavailable
		}
	}
	if pl, ok := pc.placeApart(constrained(t, v.Suit), nodesOfMembers(pc.tx, s)); ok {
		return pl, nil, ""
	}
	res := pc.tx.accounts.Place(scheduler.Group{Task: constrained(t, v.Suit), N: 1}, pc.tx.now)
	if len(res.Placements) == 0 && len(v.Suit) > 0 {
		res = pc.tx.accounts.Place(scheduler.Group{Task: t, N: 1}, pc.tx.now)
	}
	if len(res.Placements) > 0 {
		pl = res.Placements[0]
	} else if v.MissingPaths != "" {
		res.Explanation += "; it must avoid the nodes that lack a current copy of " + v.MissingPaths
	} else if len(v.Avoid) > 0 {
		res.Explanation += "; it must avoid the nodes on which its volume is outdated or missing, see 'miniswarm volume ls'"
	}
	return pl, &res.Decision, res.Explanation
}

// scheduleOne assigns a task to a node and returns the node, "" if the task stays pending. why explains the preferred
// node.
func (pc *placer) scheduleOne(
	s *service, t *cluster.Task, v volumeplace.Destination, preferred string, why *scheduler.Decision,
) string {
	pl, decision, lack := pc.bookNode(s, t, v, preferred)
	if lack != "" {
		if t.Labels[cluster.LabelVolumeNode] == "" && !s.mode.job() {
			pc.tx.assumeVolumes(t, v.Node, false) // the next replica must not wait for the same volume
		}
		if pc.lacksOnlyMemory(s, t, v) {
			pc.waitForMemory(s, t, lack, false)
		} else {
			pc.keepPending(s, t, swarm.TaskStatePending, messagePending, lack)
			pc.tx.setCause(t, v.Cause)
		}
		if t.CreatedAt.IsZero() {
			pc.tx.record(Decision{Kind: Wait, ServiceID: s.id, Tasks: []string{t.ID}, Reason: lack,
				Placement: decision})
		}
		return ""
	}
	message, reason := messageAssigned, "assigned to "+hostname(pc.tx.nodes[pl.NodeID])
	switch {
	case decision != nil:
		why = decision
	case s.mode.perNode():
		message = messagePreassigned
	case moved(t):
		reason += " by a rebalance"
	case v.Group != "":
		reason += " with its placement group " + v.Group
	case v.Node != "":
		reason += ", which has its volume " + v.Volume
	case pl.NodeID == v.Prefer && holderFor(pc.tx, s, t) != nil:
		reason += ", which has its anonymous volumes or writable files"
	case pl.NodeID != preferred && len(nodesToAvoid(pc.tx, s, t)) > 0:
		reason += ", the best node that has not just rejected this replica"
	case pl.NodeID != preferred && len(nodesOfMembers(pc.tx, s)) > 0:
		reason += ", the best node with the fewest other members of its replicated store"
	}
	if err := pc.assign(s, t, pl, pc.allocator.networksOf(pc.tx.snap, s, t), message); err != "" {
		pc.tx.accounts.Unbook([]scheduler.Placement{pl})
		pc.keepPending(s, t, swarm.TaskStateNew, "created", err)
		return ""
	}
	pc.tx.record(Decision{Kind: Place, ServiceID: s.id, Tasks: []string{t.ID}, Reason: reason, Placement: why})
	return pl.NodeID
}
