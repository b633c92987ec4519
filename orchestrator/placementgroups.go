package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A placement group is a set of services, its members, that must run on one node, for example to share a volume.
// Package volumeplace sends them to the node with their data. This file places the groups that have no data, and makes
// running members follow their group. Replica volumes that pin nothing only make a group prefer a node and
// wait briefly for it; the holder is the task that marks that node (replicadata.go).

func (s *service) inGroup() bool { return s.group.Name != "" }

// markGroupOf makes the next pass check the group of a service, which may be nil.
func (p *Planner) markGroupOf(s *cluster.Service) {
	if s == nil {
		return
	}
	if g, isMember := volumeplace.GroupOf(&s.Spec); isMember {
		p.changedGroups[g.GroupID] = struct{}{}
	}
}

func (p *Planner) markGroups() {
	for id := range p.volumes.Groups() {
		p.changedGroups[id] = struct{}{}
	}
}

// gatherGroups marks the replicas that their group has left behind, as after a move of its volumes.
func (x *pass) gatherGroups() {
	for id := range x.changedGroups {
		members := x.volumes.Members(x.tx.snap, id)
		for _, member := range members {
			if len(x.services[member.ID].pending) > 0 {
				x.retryScheduling = true
			}
		}
		if !x.markSeparated(members) { // otherwise check again, as the plan may not be committed
			delete(x.changedGroups, id)
		}
	}
}

// markSeparated marks for replacement the tasks that are not on their group's node, and reports whether any are left.
// Followers are the members that no volume of their own pins to a node, except jobs.
func (x *pass) markSeparated(members []*cluster.Service) (found bool) {
	followers := slices.DeleteFunc(slices.Clone(members), func(s *cluster.Service) bool {
		return volumeplace.Pinned(x.tx.snap, s) || modeOf(s).job()
	})
	if len(followers) == 0 {
		return false
	}
	tx, g := x.tx, x.services[members[0].ID].group
	// While a deployment or a rollback changes the group, its members disagree about it.
	if slices.ContainsFunc(members, func(s *cluster.Service) bool { return x.services[s.ID].group.Node != g.Node }) {
		return false
	}
	data := tx.volumes.GroupData(tx.snap, g)
	if data.Wait != "" {
		return false
	}
	node, isLeaving := data.Node, false
	if node == "" {
		node, isLeaving = nodeOfTasks(tx, members)
	}
	runsThere := func(t *cluster.Task) bool { return t.NodeID == node && t.Status.State == swarm.TaskStateRunning }
	if isLeaving && !slices.ContainsFunc(plannedTasks(tx, members), runsThere) {
		return node != "" // that node may lack the path too, so healthy replicas stay for now
	}
	for _, t := range plannedTasks(tx, followers) {
		if !t.Wanted() || !t.Live() || t.NodeID == node {
			continue
		}
		// A task that is older than its group stays until it is replaced, so that forming a group restarts nothing.
		startedInGroup := volumeplace.ParseGroup(t.ServiceAnnotations.Labels).GroupID == g.GroupID
		canJoin := volumeplace.Destination{}.Joining(tx.snap, t, g, node).Node != ""
		if startedInGroup && canJoin {
			if tx.separated == nil {
				tx.separated = make(map[string]string)
			}
			tx.separated[t.ID] = "its placement group " + g.Name + " is now on node " + hostname(tx.nodes[node])
			x.markSlot(x.services[t.ServiceID], t.Slot)
			found = true
		}
	}
	return found
}

// plannedTasks returns the stored tasks of services, as the pass has changed them.
func plannedTasks(tx *draft, services []*cluster.Service) (tasks []*cluster.Task) {
	for _, s := range services {
		for t := range tx.snap.TasksOfService(s.ID) {
			if t = tx.planned(t); t != nil {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// joinGroup completes the destination of a member that no data has given a node.
func joinGroup(tx *draft, s *service, t *cluster.Task, v volumeplace.Destination) volumeplace.Destination {
	if holder := awaitedHolder(tx, s); holder != nil && tx.now.Before(graceEnd(tx, t, holder)) {
		return volumeplace.Destination{Wait: waitReason(tx.nodes[holder.NodeID], "data of its placement group")}
	}
	node, isKnown := tx.groupNodes[s.group.GroupID]
	if !isKnown {
		if tx.groupNodes == nil {
			tx.groupNodes = make(map[volumeplace.GroupID]string)
		}
		node = groupNode(tx, s, constrained(t, v.Avoid), v.Prefer)
		tx.groupNodes[s.group.GroupID] = node
	}
	if node != "" {
		return v.Joining(tx.snap, t, s.group, node)
	}
	// If the task alone fits nowhere, the scheduler's explanation says more.
	alone := tx.accounts.Place(scheduler.Group{Task: t, N: 1}, tx.now)
	tx.accounts.Unbook(alone.Placements)
	return volumeplace.Destination{
		Wait: cmp.Or(alone.Explanation, statuscode.NoSuitableNode.Text()+" for all of its "+s.group.String()),
	}
}

// awaitedHolder returns a task of the group of s that has replica volumes on a node that cannot take the group now, but
// probably soon. It returns nil if there is none, or if the group has already failed over.
func awaitedHolder(tx *draft, s *service) *cluster.Task {
	if tx.groupNodes[s.group.GroupID] != "" {
		return nil
	}
	tasks := plannedTasks(tx, tx.volumes.Members(tx.snap, s.group.GroupID))
	i := slices.IndexFunc(tasks, func(t *cluster.Task) bool {
		if t.NodeID == "" || !isWorthWaitingFor(tx.snap, t) {
			return false
		}
		n := tx.nodes[t.NodeID]
		if !n.keepsTasks() {
			return n.restarting()
		}
		stopsThere := func(o *cluster.Task) bool { return o.NodeID == n.id && o.Live() && !o.Wanted() }
		return n.obj.EngineGone() || slices.ContainsFunc(tasks, stopsThere)
	})
	if i < 0 || volumeplace.TaskNode(tx.snap, tasks) != "" {
		return nil
	}
	return tasks[i]
}

// endWaitForHolder makes a member stop waiting for the node of awaitedHolder in time.
func endWaitForHolder(tx *draft, sl *slot) {
	i := slices.IndexFunc(sl.tasks, unassigned)
	if i < 0 || !sl.inGroup() {
		return
	}
	if holder := awaitedHolder(tx, sl.service); holder != nil {
		if end := graceEnd(tx, sl.tasks[i], holder); tx.now.Before(end) {
			sl.wakeAt(end)
		}
		tx.retryPending(sl.service)
	}
}

// groupNode returns the node of the group of s, or chooses one for it. It returns "" if the group fits nowhere.
func groupNode(tx *draft, s *service, t *cluster.Task, preferred string) string {
	if data := tx.volumes.GroupData(tx.snap, s.group); tx.snap.Node(data.Node) != nil {
		return data.Node
	}
	members := tx.volumes.Members(tx.snap, s.group.GroupID)
	if node, _ := nodeOfTasks(tx, members); node != "" {
		return node
	}
	candidates := []string{preferred, s.group.Node}
	if old := tx.snap.Task(t.Replaces); old != nil {
		candidates[1] = old.NodeID // if all members have crashed at once, their replica volumes are still there
	}
	demand := volumeplace.Demand(members)
	suitable, penalty := make(map[string]bool), make(map[string]int)
	for _, row := range tx.accounts.Explain(t, tx.now).Table {
		// The nodes with memory for all members come first, but a group starts even without, and stays with its data.
		if !slices.Contains(candidates[:2], row.NodeID) && !tx.accounts.HasRoom(demand, row.NodeID) {
			penalty[row.NodeID]++
		}
		candidates = append(candidates, row.NodeID)
		suitable[row.NodeID] = row.Fits || row.LacksOnly(scheduler.FilterMemory)
	}
	for _, member := range members {
		for node, n := range nodesOfMembers(tx, tx.services[member.ID]) {
			penalty[node] += n
		}
	}
	for _, node := range rejectingNodes(tx, t) {
		penalty[node]++
	}
	slices.SortStableFunc(candidates, func(a, b string) int { return penalty[a] - penalty[b] })
	for _, node := range candidates {
		if suitable[node] && tx.accounts.FitTogether(demand, node) {
			return node
		}
	}
	return volumeplace.TaskNode(tx.snap, plannedTasks(tx, members)) // only the members without their paths wait there
}

// nodeOfTasks returns the node where a group runs, "" if there is none. A node that lacks a member's path does not
// count, unless leaving it could abandon data, or split the group because of constraints.
func nodeOfTasks(tx *draft, members []*cluster.Service) (node string, isLeaving bool) {
	tasks := plannedTasks(tx, members)
	v := volumeplace.Destination{}.WithSources(tx.snap, members[0], volumeplace.Sample(members[0], 1), members...)
	leavesData := func(t *cluster.Task) bool { return v.Avoids(t.NodeID) && volumeplace.HasVolumes(t) }
	hasConstraints := func(s *cluster.Service) bool {
		return s.Spec.TaskTemplate.Placement != nil && len(s.Spec.TaskTemplate.Placement.Constraints) > 0
	}
	if !slices.ContainsFunc(tasks, leavesData) && !slices.ContainsFunc(members, hasConstraints) {
		lacksPath := func(t *cluster.Task) bool { return v.Avoids(t.NodeID) }
		isLeaving = slices.ContainsFunc(tasks, lacksPath)
		tasks = slices.DeleteFunc(tasks, lacksPath)
	}
	return volumeplace.TaskNode(tx.snap, tasks), isLeaving
}

// membersTogether moves the members of each group up to its first one, so that no other service takes their room.
func membersTogether(services []*service) []*service {
	if !slices.ContainsFunc(services, (*service).inGroup) {
		return services
	}
	first, position := make(map[volumeplace.GroupID]int), make(map[*service]int)
	for i, s := range services {
		if _, seen := first[s.group.GroupID]; !seen || !s.inGroup() {
			first[s.group.GroupID] = i
		}
		position[s] = first[s.group.GroupID]
	}
	slices.SortStableFunc(services, func(a, b *service) int { return position[a] - position[b] })
	return services
}
