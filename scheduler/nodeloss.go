package scheduler

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file checks failover capacity for 'miniswarm doctor'. It marks each node as down in a private copy of the
// scheduler's state (Accounts), tries to place that node's replicas elsewhere, and undoes both.

// Shortage counts the replicas of a service that would find no node.
type Shortage struct {
	Service  string
	Replicas int
	// Volume is the local volume that the replicas would wait for, "" if no other node is suitable.
	Volume string
	// Pinned is set if the service asks for this node: by Volume, or by constraints that no other node meets.
	Pinned bool
}

// NodeLosses yields each ready node, with the replicas that would find no other node if it failed. The cost for a node
// depends on its tasks, not on the size of the cluster. volume returns the volume that keeps the replicas of a service
// on their nodes, "" if they may move.
func NodeLosses(
	snap *cluster.Snapshot, now time.Time, volume func(*cluster.Service) string,
) iter.Seq2[*cluster.Node, []Shortage] {
	return func(yield func(*cluster.Node, []Shortage) bool) {
		a := FromSnapshot(snap)
		for n := range snap.Nodes() {
			if n.Status.State == swarm.NodeStateReady && !yield(n, a.withoutNode(snap, n, now, volume)) {
				return
			}
		}
	}
}

// withoutNode places the replicas of a node elsewhere, the oldest service first as the orchestrator does.
func (a *Accounts) withoutNode(
	snap *cluster.Snapshot, n *cluster.Node, now time.Time, volume func(*cluster.Service) string,
) (short []Shortage) {
	down := *n
	down.Status.State = swarm.NodeStateDown
	a.SetNode(&down)
	defer a.SetNode(n)
	var services []*cluster.Service
	groups := make(map[*cluster.Service]Group)
	for t := range snap.TasksOfNode(n.ID) {
		s := snap.Service(t.ServiceID)
		isReplica := s != nil && s.Spec.Mode.Replicated != nil
		if !isReplica || !placed(t) || !wanted(t) {
			continue
		}
		a.addTask(t, -1)
		defer a.addTask(t, 1)
		g := groups[s]
		if g.N++; g.N == 1 {
			services = append(services, s)
			g.Task = new(*t)
			g.Task.NodeID, g.Task.Spec, g.Task.SpecVersion = "", s.Spec.TaskTemplate, s.SpecVersion
		}
		groups[s] = g
	}
	slices.SortFunc(services, func(x, y *cluster.Service) int {
		return cmp.Or(x.CreatedAt.Compare(y.CreatedAt), cmp.Compare(x.ID, y.ID))
	})
	for _, s := range services {
		if name := volume(s); name != "" {
			short = append(short, Shortage{s.Spec.Name, groups[s].N, name, true})
		} else if res := a.Place(groups[s], now); res.Explanation != "" {
			pinned := a.constrainedTo(groups[s].Task, n.ID)
			short = append(short, Shortage{s.Spec.Name, groups[s].N - len(res.Placements), "", pinned})
		}
	}
	a.Rollback()
	return short
}

// constrainedTo reports whether the task's constraints exclude all other nodes, also those that are down or drained.
func (a *Accounts) constrainedTo(t *cluster.Task, nodeID string) bool {
	constraints := a.eligibleFor(t).rules.constraints
	for _, nd := range a.sorted() {
		if nd.id != nodeID && !slices.ContainsFunc(constraints, func(c Constraint) bool { return !c.Matches(nd.obj) }) {
			return false
		}
	}
	return len(constraints) > 0
}
