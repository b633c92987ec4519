package grouping

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/nodename"
	"github.com/miniswarm/miniswarm/internal/service/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// howToUnite is the advice for a group whose data is on several nodes.
const howToUnite = "each replica keeps its own data; to bring different volumes together, run 'miniswarm volume move " +
	"VOLUME NODE'; to keep only one volume of a name, save the others with 'miniswarm volume export', scale their " +
	"services to 0 and run 'miniswarm volume rm --node NODE VOLUME'; then deploy again"

// place returns the node for a candidate, or why it cannot be formed. The node is "" if the planner is to choose.
func (a *assigner) place(c candidate) (node, obstacle string) {
	nodes, where := dataOf(a.snap, a.volumes, c)
	hasDirectories := slices.ContainsFunc(c.members, func(m *member) bool { return len(m.locations) > 0 })
	if len(nodes) > 1 {
		if c.isDeployed() && !hasDirectories {
			return "", ""
		}
		return "", "the data is on several nodes (" + where + "), so " + howToUnite
	}
	tasks := tasksOf(a.snap, c)
	switch running := volumeplace.TaskNode(a.snap, tasks); {
	case len(nodes) == 1:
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
	// Such replicas wait for the node, because elsewhere they would start without their data.
	isUnavailable := len(nodes) == 1 && !acceptsTasks(a.snap.Node(nodes[0]))
	isIndivisible := len(c.members) == 1 && c.members[0].isIndivisible()
	if c.isDeployed() || isUnavailable || isIndivisible {
		return nodes[0], ""
	}
	return "", "together they do not fit on " + a.names(nodes) + ", so they are placed separately, and may not see each " +
		"other's files or containers; check their reservations, constraints, host ports and 'node update --allow'"
}

// dataOf returns the nodes that have data of a candidate, and says which.
func dataOf(snap *cluster.Snapshot, ix *volumeplace.Index, c candidate) (nodes []string, where string) {
	var items []string
	add := func(what, node string) {
		nodes, items = append(nodes, node), append(items, what+" on "+nodename.In(snap, node))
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

func acceptsTasks(n *cluster.Node) bool {
	return n != nil && n.Status.State == swarm.NodeStateReady && !n.EngineGone() &&
		n.Spec.Availability == swarm.NodeAvailabilityActive
}

// book reserves the first of the nodes on which the candidate fits in place of its present tasks, and returns it.
func (a *assigner) book(c candidate, tasks []*cluster.Task, nodes []string) string {
	for _, t := range tasks {
		a.accounts.SetTask(t, nil)
	}
	var services []*cluster.Service
	for _, m := range c.members {
		services = append(services, m.Service)
	}
	demand := volumeplace.Demand(services)
	for _, node := range nodes {
		if a.accounts.BookTogether(demand, node) {
			return node
		}
	}
	for _, t := range tasks {
		a.accounts.SetTask(nil, t)
	}
	return ""
}

// ranking returns all nodes in the scheduler's order, but those with other members of a replicated store last.
func (a *assigner) ranking(c candidate) (nodes []string) {
	penalty := make(map[string]int)
	for _, row := range a.accounts.Explain(volumeplace.Sample(c.members[0].Service, 1), a.now).Table {
		if nodes = append(nodes, row.NodeID); a.isForbidden(row.NodeID) {
			penalty[row.NodeID]++
		}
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
