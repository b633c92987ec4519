package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/miniswarm/miniswarm/cluster"
)

// reference keeps all nodes and tasks for the plain scheduler (plain_test.go), and counts them anew for every decision.
// This file also has that scheduler's placement preferences and the details of its filters.
type reference struct {
	nodes map[string]*cluster.Node
	tasks map[string]*cluster.Task
	on    map[string]map[string]*cluster.Task // by node, for speed
	fails []referenceFailure
	// booked are the provisional tasks of the pass.
	booked []*cluster.Task
}

type referenceFailure struct {
	node, service string
	version       uint64
	at            time.Time
}

func newReference() *reference {
	return &reference{nodes: map[string]*cluster.Node{}, tasks: map[string]*cluster.Task{},
		on: map[string]map[string]*cluster.Task{}}
}

func (w *reference) setNode(n *cluster.Node) { w.nodes[n.ID] = n }

func (w *reference) removeNode(id string) {
	delete(w.nodes, id)
	w.fails = slices.DeleteFunc(w.fails, func(f referenceFailure) bool { return f.node == id })
}

func (w *reference) setTask(old, new *cluster.Task) {
	if old != nil {
		delete(w.tasks, old.ID)
		delete(w.on[old.NodeID], old.ID)
	}
	if new == nil {
		return
	}
	w.tasks[new.ID] = new
	if w.on[new.NodeID] == nil {
		w.on[new.NodeID] = map[string]*cluster.Task{}
	}
	w.on[new.NodeID][new.ID] = new
	bad := new.Status.State == swarm.TaskStateFailed || new.Status.State == swarm.TaskStateRejected
	if bad && (old == nil || old.Status.State != swarm.TaskStateFailed && old.Status.State != swarm.TaskStateRejected) &&
		new.Slot != 0 && w.nodes[new.NodeID] != nil {
		w.fails = append(w.fails, referenceFailure{new.NodeID, new.ServiceID, new.SpecVersion.Index, new.Status.Timestamp})
	}
}

// node returns a node as the task t sees it.
func (w *reference) node(n *cluster.Node, t *cluster.Task, now time.Time) *plainNode {
	has := n.Description.Resources
	x := &plainNode{Node: n, freeCPU: has.NanoCPUs, freeMemory: has.MemoryBytes,
		generic: newGenericPool(has.GenericResources)}
	for _, o := range w.on[n.ID] {
		x.count(o, t.ServiceID)
	}
	for _, o := range w.booked {
		if o.NodeID == n.ID {
			x.count(o, t.ServiceID)
		}
	}
	for _, f := range w.fails {
		if f.node == n.ID && f.service == t.ServiceID && f.version == t.SpecVersion.Index && now.Sub(f.at) <= 5*time.Minute {
			x.failures++
		}
	}
	return x
}

// genericPool has the free generic resources of a node, by kind.
type genericPool struct {
	discrete map[string]int64
	named    map[string][]string
}

func newGenericPool(all []swarm.GenericResource) genericPool {
	p := genericPool{map[string]int64{}, map[string][]string{}}
	for _, g := range all {
		if s := g.NamedResourceSpec; s != nil {
			p.named[s.Kind] = append(p.named[s.Kind], s.Value)
		} else {
			p.discrete[g.DiscreteResourceSpec.Kind] = g.DiscreteResourceSpec.Value
		}
	}
	return p
}

func (p genericPool) take(claims []swarm.GenericResource) {
	for _, g := range claims {
		if s := g.NamedResourceSpec; s != nil {
			p.named[s.Kind] = slices.DeleteFunc(p.named[s.Kind], func(v string) bool { return v == s.Value })
		} else {
			p.discrete[g.DiscreteResourceSpec.Kind] -= g.DiscreteResourceSpec.Value
		}
	}
}

func (p genericPool) has(requests []swarm.GenericResource) bool {
	for _, g := range requests {
		d := g.DiscreteResourceSpec
		if have := max(p.discrete[d.Kind], int64(len(p.named[d.Kind]))); have <= 0 || d.Value > have {
			return false
		}
	}
	return true
}

// choose returns the resources that a task gets for its requests.
func (p genericPool) choose(requests []swarm.GenericResource) (out []swarm.GenericResource) {
	for _, g := range requests {
		d := g.DiscreteResourceSpec
		if names := p.named[d.Kind]; len(names) > 0 {
			for _, v := range names[:d.Value] {
				out = append(out, swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: d.Kind, Value: v}})
			}
		} else if d.Value > 0 {
			out = append(out, g)
		}
	}
	return out
}

func reservedBy(t *cluster.Task) swarm.Resources {
	if t.Spec.Resources == nil || t.Spec.Resources.Reservations == nil {
		return swarm.Resources{}
	}
	return *t.Spec.Resources.Reservations
}

func hostPortsOf(t *cluster.Task) (ports []string) {
	for _, p := range cmp.Or(t.Endpoint, &swarm.Endpoint{}).Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost && p.PublishedPort != 0 {
			ports = append(ports, fmt.Sprint(p.PublishedPort, p.Protocol))
		}
	}
	return ports
}

func (x *plainNode) hasLogDriver(d *swarm.Driver) bool {
	if d == nil || d.Name == "" || d.Name == "none" {
		return true
	}
	var drivers []string
	for _, p := range x.Description.Engine.Plugins {
		if p.Type == "Log" {
			drivers = append(drivers, p.Name)
		}
	}
	return len(drivers) == 0 || slices.Contains(drivers, d.Name)
}

func (x *plainNode) meets(constraints []string) bool {
	for _, c := range constraints {
		key, value, eq := strings.Cut(c, "==")
		if !eq {
			key, value, _ = strings.Cut(c, "!=")
		}
		if (x.value(key) == value) != eq {
			return false
		}
	}
	return true
}

func (x *plainNode) isOneOf(platforms []swarm.Platform) bool {
	have := x.Description.Platform
	have.Architecture = strings.Replace(have.Architecture, "x86_64", "amd64", 1)
	return have.OS != "" && slices.Contains(platforms, have)
}

func usesMeshOrOverlay(t *cluster.Task) bool {
	mesh := t.Endpoint != nil && t.Endpoint.Ports[0].PublishMode == swarm.PortConfigPublishModeIngress
	overlay := len(t.Spec.Networks) > 0 && t.Spec.Networks[0].Target == "overlay"
	return mesh || overlay
}

func (x *plainNode) allows(word string) bool {
	return slices.Contains(strings.Split(x.Spec.Labels[cluster.LabelAllow], ","), word)
}

func (x *plainNode) value(key string) string {
	switch key {
	case "node.hostname":
		return x.Description.Hostname
	case "node.role":
		return string(x.Role)
	}
	if l, ok := strings.CutPrefix(key, "node.labels."); ok {
		return x.Spec.Labels[l]
	}
	l, _ := strings.CutPrefix(key, "engine.labels.")
	return x.Description.Engine.Labels[l]
}

type referenceTree struct {
	value   string
	tasks   int
	next    map[string]*referenceTree
	nodes   []*plainNode // candidates
	visited bool
}

func (w *reference) place(t *cluster.Task, n int, now time.Time) ([]Placement, string) {
	var nodes []*plainNode
	for _, id := range slices.Sorted(maps.Keys(w.nodes)) {
		nodes = append(nodes, w.node(w.nodes[id], t, now))
	}
	p := &plainGroup{task: t, left: n, excluded: map[Filter]int{}}
	p.place(nodes)
	if p.left == 0 {
		return w.book(p.assigned), ""
	}
	return w.book(p.assigned), p.explain()
}

func (w *reference) book(tasks []*cluster.Task) (placements []Placement) {
	w.booked = append(w.booked, tasks...)
	for _, t := range tasks {
		placements = append(placements, Placement{t.NodeID, t.GenericResources})
	}
	return placements
}

// tree arranges the candidates by the placement preferences. The tasks on other nodes count too.
func (p *plainGroup) tree(nodes, candidates []*plainNode) *referenceTree {
	root := &referenceTree{}
	for _, x := range nodes {
		tree := root
		for _, pref := range p.task.Spec.Placement.Preferences {
			d := pref.Spread.SpreadDescriptor
			if !strings.HasPrefix(d, "node.labels.") && !strings.HasPrefix(d, "engine.labels.") {
				continue
			}
			tree.tasks += x.service
			v := x.value(d)
			if tree.next == nil {
				tree.next = map[string]*referenceTree{}
			}
			if tree.next[v] == nil {
				tree.next[v] = &referenceTree{value: v}
			}
			tree = tree.next[v]
		}
		tree.tasks += x.service
		if slices.Contains(candidates, x) {
			tree.nodes = append(tree.nodes, x)
		}
	}
	return root
}

func (p *plainGroup) explain() string {
	fs := slices.Sorted(maps.Keys(p.excluded))
	sort.SliceStable(fs, func(i, j int) bool { return p.excluded[fs[i]] > p.excluded[fs[j]] })
	var parts []string
	for _, f := range fs {
		parts = append(parts, f.explanation(p.excluded[f]))
	}
	if len(parts) == 0 {
		return "no suitable node"
	}
	return "no suitable node (" + strings.Join(parts, "; ") + ")"
}

func (p *plainGroup) spread(tree *referenceTree, n int) int {
	if tree.next == nil {
		if tree.visited {
			tree.nodes = p.filter(tree.nodes)
		}
		tree.visited = true
		return p.fill(tree.nodes, n)
	}
	scheduled, inUsable := 0, tree.tasks
	noRoom := map[*referenceTree]bool{}
	for converging := true; scheduled != n && len(noRoom) != len(tree.next) && converging; {
		desired := (inUsable + n - scheduled) / (len(tree.next) - len(noRoom))
		remainder := (inUsable + n - scheduled) % (len(tree.next) - len(noRoom))
		converging = false
		branches := slices.Collect(maps.Values(tree.next))
		best := map[*referenceTree]*plainNode{}
		for _, b := range branches {
			best[b] = p.best(b)
		}
		slices.SortFunc(branches, func(a, b *referenceTree) int {
			x, y := best[a], best[b]
			switch {
			case x != nil && (y == nil || x.isBetter(y)):
				return -1
			case y != nil && (x == nil || y.isBetter(x)):
				return 1
			}
			return cmp.Compare(a.value, b.value)
		})
		for _, b := range branches {
			if noRoom[b] || b.tasks > desired || b.tasks == desired && remainder == 0 {
				continue
			}
			converging = true
			part := desired - b.tasks
			if remainder > 0 {
				part++
			}
			res := p.spread(b, part)
			if res < part {
				noRoom[b] = true
				inUsable -= b.tasks
			} else if remainder > 0 {
				remainder--
			}
			scheduled += res
		}
	}
	return scheduled
}

func (p *plainGroup) best(tree *referenceTree) *plainNode {
	var best *plainNode
	for _, b := range tree.next {
		if x := p.best(b); x != nil && (best == nil || byRankAndID(x, best) < 0) {
			best = x
		}
	}
	for _, x := range tree.nodes {
		if x.firstFailed(p.task) == 0 && (best == nil || byRankAndID(x, best) < 0) {
			best = x
		}
	}
	return best
}

// check is the preassigned case.
func (w *reference) check(t *cluster.Task, nodeID string, now time.Time) (Placement, string) {
	n := w.nodes[nodeID]
	if n == nil {
		return Placement{}, FilterReady.explanation(1)
	}
	x := w.node(n, t, now)
	if f := x.firstFailed(t); f != 0 {
		return Placement{}, f.explanation(1)
	}
	p := &plainGroup{task: t, left: 1}
	p.give(x)
	return w.book(p.assigned)[0], ""
}
