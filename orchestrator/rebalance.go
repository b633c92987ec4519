package orchestrator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// The scheduler never moves a running task, so a node that joins or returns gets only new tasks. This file plans a
// rebalance: it greedily takes tasks from the most loaded nodes, and asks a private copy of the scheduler's state
// (accounts) where each would go. move.go carries out the moves.

// Move is a running task whose replica is to run on another node.
type Move struct {
	Task *cluster.Task
	// To is the id of the new node.
	To string
}

// Change returns the change that marks the task. The planner then moves it.
func (m Move) Change() cluster.Change {
	t := *m.Task
	t.Labels = relabeled(t.Labels, cluster.LabelMoveError, cluster.LabelMoveTo, m.To)
	return cluster.UpdateOf(&t)
}

// Skipped is a service that a rebalance leaves as it is.
type Skipped struct {
	Service *cluster.Service
	Reason  string
	// Busy is set if the reason passes by itself.
	Busy bool
}

// Rebalancing is the result of [Rebalance].
type Rebalancing struct {
	// Moves are the new moves. Underway are those of an earlier rebalance that have not ended.
	Moves, Underway []Move
	Skipped         []Skipped
}

// Rebalance returns the moves that even out the services, or all replicated services if there are none. Even means
// what it means to the scheduler: first over the values of a service's placement preferences, then over the nodes, and
// last in the number of all tasks. A task moves only if that makes the cluster more even, and at most once. The cost
// grows with the size of the cluster.
func Rebalance(snap *cluster.Snapshot, now time.Time, services []*cluster.Service) Rebalancing {
	r := &rebalancer{snap: snap, now: now, accounts: scheduler.FromSnapshot(snap), totals: make(map[string]*int)}
	if len(services) == 0 {
		for s := range snap.Services() {
			if modeOf(s) == replicated {
				services = append(services, s)
			}
		}
	}
	services = slices.Compact(slices.SortedFunc(slices.Values(services), func(a, b *cluster.Service) int {
		return cmp.Compare(a.Spec.Name, b.Spec.Name)
	}))
	r.countTasks()
	byNode := make(map[string]*source)
	for _, s := range services {
		if reason, busy := r.skipReason(s); reason != "" {
			r.Skipped = append(r.Skipped, Skipped{s, reason, busy})
			continue
		}
		var sources []*source
		for _, h := range r.holdings(s) {
			sources = append(sources, &source{h.load, []*movableTasks{h}})
			if byNode[h.node] == nil {
				byNode[h.node] = &source{load: load{counter(r.totals, h.node)}}
			}
			byNode[h.node].holdings = append(byNode[h.node].holdings, h)
		}
		r.moveFromBusiest(sources, false)
	}
	// The totals come last, because the moves that the services need may have evened them out.
	var nodes []*source
	for _, id := range slices.Sorted(maps.Keys(byNode)) {
		nodes = append(nodes, byNode[id])
	}
	r.moveFromBusiest(nodes, true)
	slices.SortFunc(r.Moves, func(a, b Move) int {
		return cmp.Or(cmp.Compare(a.Task.ServiceAnnotations.Name, b.Task.ServiceAnnotations.Name), a.Task.Slot-b.Task.Slot)
	})
	return r.Rebalancing
}

// rebalancer is the state of one call of Rebalance.
type rebalancer struct {
	Rebalancing
	snap     *cluster.Snapshot
	now      time.Time
	accounts *scheduler.Accounts
	totals   map[string]*int // the wanted tasks of each node
}

// load has the counters that a task adds to, the most important first: the service's tasks in each branch of its
// preferences, the service's tasks on the node, and all tasks on the node.
type load []*int

func (l load) compare(o load) int {
	return slices.CompareFunc(l, o, func(a, b *int) int { return *a - *b })
}

func (l load) add(n int) {
	for _, count := range l {
		*count += n
	}
}

func counter(counters map[string]*int, key string) *int {
	if counters[key] == nil {
		counters[key] = new(int)
	}
	return counters[key]
}

// movableTasks has the tasks of one service on one node that may still move.
type movableTasks struct {
	service *cluster.Service
	counts  map[string]*int // of the service, by branch and by node
	node    string
	load    load
	tasks   []*cluster.Task
}

// source is a node that may give tasks away.
type source struct {
	load     load
	holdings []*movableTasks
}

// countTasks counts the tasks of each node as they will be when the moves that are under way have ended.
func (r *rebalancer) countTasks() {
	for t := range r.snap.Tasks() {
		if !t.Wanted() || !t.Live() || t.OneOff != nil {
			continue
		}
		if toBeMoved(t) {
			*counter(r.totals, t.Labels[cluster.LabelMoveTo])++
		} else if !moved(t) || t.Running() {
			*counter(r.totals, t.NodeID)++
		}
	}
}

// skipReason returns why the service is not rebalanced, "" if it is. It collects the moves that are under way.
func (r *rebalancer) skipReason(s *cluster.Service) (reason string, busy bool) {
	switch {
	case modeOf(s).job():
		return "it is a job", false
	case modeOf(s) == global:
		return "it runs on every node", false
	case BindingVolume(s) != "":
		return "its replicas stay with their volume " + BindingVolume(s), false
	case volumeplace.InGroup(s):
		return "it stays with its " + volumeplace.ParseGroup(s.Spec.Labels).String(), false
	case slices.ContainsFunc(volumeplace.Names(volumeplace.Sample(s, 1), nil), func(name string) bool {
		return len(volumeplace.BarredNodes(r.snap.Volume(name))) > 0
	}):
		return "its volume was moved, and some nodes have an outdated copy", false
	case replicaDataPaths(r.snap, s) != "":
		return "a moved replica would leave its data in " + replicaDataPaths(r.snap, s) + " behind; to allow that, " +
			"set the label " + cluster.LabelStayWithVolumes + "=false", false
	case scheduler.StrategyOf(r.snap.Cluster()).Packs(&cluster.Task{Task: swarm.Task{Spec: s.Spec.TaskTemplate}}):
		return "the cluster's strategy is pack, which keeps services with reservations on few nodes; " +
			"to change that, run 'miniswarm update --strategy spread'", false
	case paused(s):
		return "its update is paused; 'miniswarm service ls' shows what to do", false
	case updating(s):
		return "it is being updated", true
	}
	for t := range r.snap.TasksOfService(s.ID) {
		if toBeMoved(t) {
			r.Underway = append(r.Underway, Move{t, t.Labels[cluster.LabelMoveTo]})
			reason, busy = "it is being rebalanced already", true
		}
	}
	return reason, busy
}

// holdings counts the service's tasks and returns those that may move, by node.
func (r *rebalancer) holdings(s *cluster.Service) (list []*movableTasks) {
	counts, byNode := make(map[string]*int), make(map[string]*movableTasks)
	for t := range r.snap.TasksOfService(s.ID) {
		n := r.snap.Node(t.NodeID)
		if n == nil || !t.Wanted() || !t.Live() {
			continue
		}
		h := byNode[n.ID]
		if h == nil {
			h = &movableTasks{service: s, counts: counts, node: n.ID, load: r.loadOf(s, counts, n)}
			byNode[n.ID], list = h, append(list, h)
		}
		h.load[:len(h.load)-1].add(1) // the totals have the task
		active := cmp.Or(n.Spec.Availability, swarm.NodeAvailabilityActive) == swarm.NodeAvailabilityActive
		if t.Running() && active && n.State() == swarm.NodeStateReady {
			h.tasks = append(h.tasks, t)
		}
	}
	return list
}

func (r *rebalancer) loadOf(s *cluster.Service, counts map[string]*int, n *cluster.Node) (l load) {
	if p := s.Spec.TaskTemplate.Placement; p != nil {
		branch := ""
		for _, pref := range p.Preferences {
			if pref.Spread != nil {
				branch += "\x00" + spreadValue(n, pref.Spread.SpreadDescriptor)
				l = append(l, counter(counts, branch))
			}
		}
	}
	return append(l, counter(counts, n.ID), counter(r.totals, n.ID))
}

// spreadValue returns the node's value of the label that a placement preference names.
func spreadValue(n *cluster.Node, descriptor string) string {
	switch parts := strings.SplitN(descriptor, ".", 3); {
	case len(parts) < 3 || !strings.EqualFold(parts[1], "labels"):
	case strings.EqualFold(parts[0], "node"):
		return n.Spec.Labels[parts[2]]
	case strings.EqualFold(parts[0], "engine"):
		return n.Description.Engine.Labels[parts[2]]
	}
	return ""
}

// moveFromBusiest moves tasks away from the source with the highest load, until no source has a task that is worth a
// move.
func (r *rebalancer) moveFromBusiest(sources []*source, forTotals bool) {
	highestFirst := func(a, b *source) int { return b.load.compare(a.load) }
	slices.SortStableFunc(sources, highestFirst)
	for len(sources) > 0 {
		switch from := sources[0]; {
		case len(from.holdings) == 0:
			sources = sources[1:]
		case r.moveOne(from.holdings[0], forTotals):
			slices.SortStableFunc(sources, highestFirst)
		default:
			from.holdings = from.holdings[1:]
		}
	}
}

// moveOne moves a task of h to the node that the scheduler chooses, if that node has the lower load. A difference in
// the totals alone is enough only if forTotals is set.
func (r *rebalancer) moveOne(h *movableTasks, forTotals bool) bool {
	if len(h.tasks) == 0 {
		return false
	}
	t := h.tasks[len(h.tasks)-1]
	// The task keeps its resources and ports, because the moves of other services do not wait for this one.
	leaving, next := *t, *t
	leaving.DesiredState = swarm.TaskStateShutdown
	version := h.service.ForSlot(t.Slot)
	next.NodeID, next.Spec, next.SpecVersion = "", version.Spec.TaskTemplate, version.SpecVersion
	r.accounts.SetTask(t, &leaving)
	h.load.add(-1)
	avoid := volumeplace.Destination{}.WithSources(r.snap, h.service, &next).Avoid
	placed := r.accounts.Place(scheduler.Group{Task: constrained(&next, avoid), N: 1}, r.now).Placements
	if len(placed) > 0 {
		to := r.loadOf(h.service, h.counts, r.snap.Node(placed[0].NodeID))
		levels := len(to)
		if !forTotals {
			levels--
		}
		if to[:levels].compare(h.load[:levels]) < 0 {
			to.add(1)
			h.tasks = h.tasks[:len(h.tasks)-1]
			r.Moves = append(r.Moves, Move{t, placed[0].NodeID})
			return true
		}
	}
	r.accounts.Unbook(placed)
	r.accounts.SetTask(&leaving, t)
	h.load.add(1)
	return false
}
