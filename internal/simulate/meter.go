package simulate

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file measures a simulation, so that placement strategies can be compared. Its input is a sequence of frames:
// each is one step, with the changes and the cluster after them. A full frame begins the sequence. Frame.Silent has the
// nodes that are unreachable, even before the leader has noticed.

// Figures are the metrics of a simulation: how good the placement is at the end of some frames, and what it took to get
// there.
type Figures struct {
	// Running and Waiting count tasks.
	Running, Waiting int
	// Nodes counts the nodes that are ready and not drained, NodesInUse those with a replica of a replicated service.
	Nodes, NodesInUse int
	// NodesNeeded is an estimate of how few of these nodes would hold the placed replicas if the strategy placed all
	// from scratch. It is -1 if a [Scorer] fails on fewer nodes.
	NodesNeeded int
	// FewestTasks and MostTasks are the extremes of tasks per node.
	FewestTasks, MostTasks int
	// Evenness is Jain's index of the tasks per node: 1 if all nodes have the same number, 1/n if one of n has all.
	Evenness float64
	// Moved counts how often a replica began to run on another node than before.
	Moved int
	// MostLost is the largest number of replicas that were out at once because they failed or lost their node.
	// RepairSeconds is the longest time until one of them ran again. Unrepaired counts those that are still out.
	MostLost, Unrepaired int
	RepairSeconds        float64
}

// Meter computes [Figures] from frames. The zero value is ready for a full frame.
type Meter struct {
	last    Frame
	figures Figures
	// ranOn has the last node of each replica, lost when a replica was lost.
	ranOn map[replica]string
	lost  map[replica]time.Time
}

// Observe takes the next frame.
func (m *Meter) Observe(f Frame) {
	unreachable := m.last.Silent
	m.last = f
	if m.ranOn == nil {
		m.ranOn, m.lost = make(map[replica]string), make(map[replica]time.Time)
	}
	if f.Full {
		for t := range f.Snapshot.Tasks() {
			m.observeTask(t, false)
		}
	}
	if len(f.Notes) > 0 { // only events change Silent
		for id := range f.Silent {
			if !unreachable[id] {
				m.observeNode(id)
			}
		}
		for id := range unreachable {
			if !f.Silent[id] {
				m.observeNode(id)
			}
		}
	}
	for _, ev := range f.Changes {
		if old, n := versions[*cluster.Node](ev); old != nil && n != nil && old.Status.State != n.Status.State {
			m.observeNode(n.ID)
		}
		switch old, t := versions[*cluster.Task](ev); {
		case old == nil:
		case t != nil && t.DesiredState != swarm.TaskStateRemove:
			m.observeTask(t, old.Status.State == swarm.TaskStateRunning && (isFailure(ev) || !m.usable(t.NodeID)))
		case old.Wanted(): // the service was scaled down or removed
			delete(m.ranOn, replicaOf(old))
			delete(m.lost, replicaOf(old))
		}
	}
	m.figures.MostLost = max(m.figures.MostLost, len(m.lost))
}

// isFailure reports whether a task fails with this change.
func isFailure(ev cluster.Event) bool {
	old, t := versions[*cluster.Task](ev)
	return old != nil && t != nil && old.Status.State != t.Status.State &&
		(t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected)
}

func (m *Meter) observeNode(id string) {
	for t := range m.last.Snapshot.TasksOfNode(id) {
		m.observeTask(t, t.Running())
	}
}

// observeTask notes that the task's replica runs. If the task was hit by a failure, the replica may be lost.
func (m *Meter) observeTask(t *cluster.Task, hit bool) {
	if perNode(t) || t.JobIteration != nil {
		return
	}
	key := replicaOf(t)
	since, lost := m.lost[key]
	switch {
	case m.last.Serves(t):
		if was := m.ranOn[key]; was != "" && was != t.NodeID {
			m.figures.Moved++
		}
		if m.ranOn[key] = t.NodeID; lost {
			m.figures.RepairSeconds = max(m.figures.RepairSeconds, m.last.Time.Sub(since).Seconds())
			delete(m.lost, key)
		}
	case hit && !lost && !slices.ContainsFunc(slices.Collect(m.last.Snapshot.TasksOfSlot(t.ServiceID, t.Slot)),
		m.last.Serves):
		m.lost[key] = m.last.Time
	}
}

// Serves reports whether the task runs, is wanted, and is on a node that can be reached.
func (f *Frame) Serves(t *cluster.Task) bool { return t.Running() && f.reachable(t.NodeID) }

func (f *Frame) reachable(nodeID string) bool {
	n := f.Snapshot.Node(nodeID)
	return n != nil && n.Status.State == swarm.NodeStateReady && !f.Silent[nodeID]
}

func (m *Meter) usable(nodeID string) bool {
	return m.last.reachable(nodeID) && m.last.Snapshot.Node(nodeID).Spec.Availability != swarm.NodeAvailabilityDrain
}

// Figures returns the metrics up to the last frame. Its cost grows with the size of the cluster.
func (m *Meter) Figures() Figures {
	out, snap := m.figures, m.last.Snapshot
	out.Unrepaired = len(m.lost)
	tasks, replicas, groups := make(map[string]int), make(map[string]int), make(map[string]scheduler.Group)
	for t := range snap.Tasks() {
		if Waiting(t) {
			out.Waiting++
		}
		if t.ServiceID == "" || !t.Live() || !t.Wanted() || !m.usable(t.NodeID) {
			continue
		}
		if tasks[t.NodeID]++; t.Running() {
			out.Running++
		}
		if !perNode(t) {
			replicas[t.NodeID]++
		}
		groups[t.ServiceID] = scheduler.Group{Task: t, N: groups[t.ServiceID].N + 1}
	}
	var nodes []*cluster.Node
	sum, squares := 0, 0
	for n := range snap.Nodes() {
		if !m.usable(n.ID) {
			continue
		}
		k := tasks[n.ID]
		if nodes = append(nodes, n); len(nodes) == 1 || k < out.FewestTasks {
			out.FewestTasks = k
		}
		out.MostTasks, sum, squares = max(out.MostTasks, k), sum+k, squares+k*k
	}
	out.Nodes, out.NodesInUse, out.Evenness = len(nodes), len(replicas), 1
	if sum > 0 {
		out.Evenness = float64(sum) * float64(sum) / (float64(len(nodes)) * float64(squares))
	}
	nodes = slices.DeleteFunc(nodes, func(n *cluster.Node) bool { return replicas[n.ID] == 0 })
	out.NodesNeeded = m.nodesNeeded(nodes, slices.Collect(maps.Values(groups)))
	return out
}

// nodesNeeded searches the smallest number of the nodes on which the scheduler places all groups. It first takes a node
// of each service with constraints, then the largest nodes.
func (m *Meter) nodesNeeded(nodes []*cluster.Node, groups []scheduler.Group) int {
	snap := m.last.Snapshot
	// The groups of global services come first, because every node has their tasks.
	created := func(g scheduler.Group) (at time.Time) {
		if s := snap.Service(g.Task.ServiceID); s != nil && !perNode(g.Task) {
			at = s.CreatedAt
		}
		return at
	}
	slices.SortFunc(groups, func(a, b scheduler.Group) int {
		return cmp.Or(created(a).Compare(created(b)), cmp.Compare(a.Task.ServiceID, b.Task.ServiceID))
	})
	constrained := make(map[string]int)
	for _, g := range groups {
		if p := g.Task.Spec.Placement; p != nil && len(p.Constraints) > 0 {
			constrained[g.Task.NodeID]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b *cluster.Node) int {
		x, y := a.Description.Resources, b.Description.Resources
		return -cmp.Or(cmp.Compare(constrained[a.ID], constrained[b.ID]), cmp.Compare(x.NanoCPUs, y.NanoCPUs),
			cmp.Compare(x.MemoryBytes, y.MemoryBytes))
	})
	failed := false
	needed := sort.Search(len(nodes), func(k int) bool {
		a := m.last.withScorer(scheduler.New(), snap)
		a.SetCluster(snap.Cluster())
		for _, n := range nodes[:k] {
			a.SetNode(n)
		}
		for _, g := range groups {
			if perNode(g.Task) {
				for _, n := range nodes[:k] {
					a.Check(g.Task, n.ID, m.last.Time)
				}
			} else if len(a.Place(g, m.last.Time).Placements) < g.N {
				failed = failed || a.ScoreErr() != nil
				return false
			}
		}
		return true
	})
	if failed {
		return -1
	}
	return needed
}
