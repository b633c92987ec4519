package grouping

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file chooses the node for a candidate, which is a proposed placement group: services that must share a node. It
// prefers the node with their data, then the one with their tasks, and then the scheduler's ranking. Accounts are the
// scheduler's record of free capacity, in which each group reserves (books) its resources.

// openAccounts creates the two models of free capacity in which groups reserve resources. a.crowded also counts the new
// services that are in no group, because depends_on may start them before a group is complete.
func (a *assigner) openAccounts(services []*cluster.Service, candidates []candidate) {
	grouped := make(map[string]bool)
	for _, c := range candidates {
		for _, m := range c.members {
			grouped[m.ID] = c.reason != ""
		}
	}
	a.accounts, a.crowded = scheduler.FromSnapshot(a.snap), scheduler.FromSnapshot(a.snap)
	budget := maxForecastTasks
	for _, g := range volumeplace.Demand(services) {
		if id := g.Task.ServiceID; !grouped[id] && a.snap.Service(id) == nil && g.N <= budget {
			a.crowded.Place(g, a.now)
			budget -= g.N
		}
	}
}

// maxForecastTasks bounds the work for replica counts that have not been validated.
const maxForecastTasks = 100_000

// place returns the node for a candidate, or why it cannot be formed. The node is "" if the planner is to choose.
func (a *assigner) place(c candidate) (node, obstacle string) {
	nodes, where := dataOf(a.snap, a.volumes, c)
	if len(nodes) > 1 {
		if c.isDeployed() && !c.hasDirectories() {
			return "", ""
		}
		return "", "the data is on several nodes (" + where + "), and stays there; " + c.howToUnite()
	}
	tasks := tasksOf(a.snap, c)
	switch running := volumeplace.TaskNode(a.snap, tasks); {
	case len(nodes) == 1:
		defer a.assumeAvailable(nodes[0])() // the replicas wait for their data
	case running != "" && len(c.withDirectories([]string{running})) > 0:
		nodes = []string{running}
	default:
		nodes = a.ranking(c)
	}
	if nodes = c.withDirectories(nodes); len(nodes) == 0 {
		return "", "no node has all the volumes and directories; move them to one node, and deploy again"
	}
	if node := a.book(c, tasks, nodes); node != "" {
		return node, ""
	}
	switch {
	case len(nodes) == 1 && hasUnknownCapacity(a.snap.Node(nodes[0])):
		return nodes[0], ""
	case len(c.members) == 1 && c.members[0].isIndivisible(): // it would need one node without a group too
		return nodes[0], ""
	case c.isDeployed():
		a.warn(c.members[0], "%s no longer fit on %s, so replicas may wait; make room, move the group by draining its "+
			"node, or take a service out with the label %s=false", c, a.names(nodes), cluster.LabelStayWithVolumes)
		return nodes[0], ""
	}
	return "", "together they do not fit on " + a.names(nodes) + ", so they are placed separately, and may not see each " +
		"other's files or containers; check their reservations, constraints, host ports and 'node update --allow'"
}

// hasUnknownCapacity reports whether nobody can tell what fits on a node, because it was removed or its engine is down.
func hasUnknownCapacity(n *cluster.Node) bool { return n == nil || n.EngineGone() }

// dataOf returns the nodes that have data of a candidate, and says which.
func dataOf(snap *cluster.Snapshot, ix *volumeplace.Index, c candidate) (nodes []string, where string) {
	var items []string
	add := func(what, node string) {
		nodes, items = append(nodes, node), append(items, what+" on "+snap.NodeName(node))
	}
	for _, m := range c.members {
		for _, p := range ix.DataOf(snap, m.Service) {
			add(p.Volume, p.Node)
		}
		for _, s := range m.locations {
			for _, node := range s.used {
				add(s.path, node)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), list(items)
}

func tasksOf(snap *cluster.Snapshot, c candidate) (tasks []*cluster.Task) {
	for _, m := range c.members {
		tasks = slices.AppendSeq(tasks, snap.TasksOfService(m.ID))
	}
	return tasks
}

// assumeAvailable lets a node accept tasks until undo is called.
func (a *assigner) assumeAvailable(id string) (undo func()) {
	n := a.snap.Node(id)
	if n == nil {
		return func() {}
	}
	available := *n
	available.Status.State, available.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	a.accounts.SetNode(&available)
	return func() { a.accounts.SetNode(n) }
}

// book reserves the first of the nodes on which the candidate fits in place of its present tasks, and returns it.
func (a *assigner) book(c candidate, tasks []*cluster.Task, nodes []string) string {
	for _, t := range tasks {
		a.accounts.SetTask(t, nil)
	}
	demand := c.demand()
	for _, node := range nodes {
		if a.accounts.BookTogether(demand, node) {
			if len(tasks) == 0 {
				a.crowded.BookTogether(demand, node)
			}
			return node
		}
	}
	for _, t := range tasks {
		a.accounts.SetTask(nil, t)
	}
	return ""
}

// ranking returns the nodes in the scheduler's order. Those whose capacity other services need come later, and those
// with other members of a replicated store last.
func (a *assigner) ranking(c candidate) (nodes []string) {
	penalty, demand := make(map[string]int), c.demand()
	for _, row := range a.accounts.Explain(demand[0].Task, a.now).Table {
		if nodes = append(nodes, row.NodeID); !a.crowded.FitTogether(demand, row.NodeID) {
			penalty[row.NodeID]++
		}
	}
	if allowed := slices.DeleteFunc(intersect(nodes, c.eligible()), a.isForbidden); len(allowed) > 0 {
		nodes = allowed
	}
	for _, m := range c.members {
		for _, other := range a.stores[m.ID] {
			penalty[cmp.Or(a.placed[other], members.NodeOf(a.snap, other))] += 2
		}
	}
	slices.SortStableFunc(nodes, func(x, y string) int { return penalty[x] - penalty[y] })
	return nodes
}

// isForbidden reports whether a deploy key may not name the node: it is a manager, and there are workers.
func (a *assigner) isForbidden(id string) bool {
	isWorker := func(n *cluster.Node) bool { return n != nil && n.Spec.Role == swarm.NodeRoleWorker }
	return a.restricted && !isWorker(a.snap.Node(id)) && slices.ContainsFunc(slices.Collect(a.snap.Nodes()), isWorker)
}
