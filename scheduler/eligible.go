package scheduler

import (
	"slices"
	"strconv"

	"github.com/miniswarm/miniswarm/cluster"
)

// Optimization: most filters depend only on the description of a node, which rarely changes. Their results are cached
// for each set of placement rules, and updated when a node changes. A member is a node that passes these filters. A
// leaf holds the nodes that agree in all labels of the placement preferences (tree.go), and a node's rank is its index
// there, in the order of ids.

// maxEligible limits how many eligibleNodes are kept. Each costs a few instructions with every change of a task, and
// about 100 KiB with 10,000 nodes. If they were dropped, they are built again when they are needed.
const maxEligible = 16

// eligibleNodes has the nodes that can run tasks with certain placement rules, as far as that depends on the node's own
// description. The nodes are split into branches by the placement preferences, and ordered by their number of active
// tasks. Services with the same rules share it.
type eligibleNodes struct {
	key   string
	rules rules
	// filters are those that apply to the rules and depend only on the description.
	filters []*filter
	root    branch
	// positions has the position of each node, by node number.
	positions []position
	// excluded counts the nodes that are not members, by the first filter that excludes them.
	excluded [filterCount]int
	// stale is set when nodes were added or removed or changed their branch. Everything is then built again before use.
	stale bool
}

// position is the place of a node in eligibleNodes.
type position struct {
	leaf *leaf
	rank int32
	// fails is the first of these filters that the node fails, filterNone if it passes them.
	fails Filter
}

// member reports whether the node passes the filters.
func (p *position) member() bool { return p.leaf != nil && p.fails == filterNone }

// position returns the position of the node with that number, an empty one for an unknown node.
func (v *eligibleNodes) position(num int32) *position {
	if int(num) >= len(v.positions) {
		return &position{}
	}
	return &v.positions[num]
}

// eligibleKey returns the rules of a task as a string. It does not parse them, because every group needs the key.
func eligibleKey(t *cluster.Task, plugins []plugin, dataPlane bool) string {
	p, needs, feature := t.Spec.Placement, cluster.Needs(t.Spec.ContainerSpec), t.Feature()
	noPlacement := p == nil || len(p.Constraints)+len(p.Preferences)+len(p.Platforms) == 0
	noDrivers := len(plugins) == 0 && !dataPlane
	noCapabilities := needs == (cluster.Allowance{}) && feature.Level == 0
	if noDrivers && noCapabilities && noPlacement {
		return ""
	}
	b := make([]byte, 0, 128)
	item := func(tag byte, parts ...string) {
		b = append(b, tag)
		for _, s := range parts {
			b = append(append(strconv.AppendInt(b, int64(len(s)), 10), ':'), s...)
		}
	}
	if dataPlane {
		item('d')
	}
	if needs != (cluster.Allowance{}) {
		item('a', needs.String())
	}
	if feature.Level != 0 {
		item('f', feature.Name)
	}
	for _, g := range plugins {
		item('g', g.kind, g.name)
	}
	if p != nil {
		for _, c := range p.Constraints {
			item('c', c)
		}
		for _, f := range p.Platforms {
			item('p', f.Architecture, f.OS)
		}
		for _, s := range p.Preferences {
			if s.Spread != nil {
				item('s', s.Spread.SpreadDescriptor)
			}
		}
	}
	return string(b)
}

// eligibleFor returns the eligible nodes for a task and updates them if needed.
func (a *Accounts) eligibleFor(t *cluster.Task) *eligibleNodes {
	plugins := a.withWireGuard(pluginsOf(t), t)
	dataPlane := a.NeedsDataPlane(t.Spec.Networks, t.Endpoint) || cluster.HasDomain(t.ServiceAnnotations.Labels)
	key := eligibleKey(t, plugins, dataPlane)
	at := slices.IndexFunc(a.eligible, func(v *eligibleNodes) bool { return v.key == key })
	if at < 0 {
		if len(a.eligible) < maxEligible {
			a.eligible = append(a.eligible, nil)
		}
		at = len(a.eligible) - 1
		a.eligible[at] = &eligibleNodes{key: key, rules: rulesOf(t, plugins, dataPlane), stale: true}
	}
	v := a.eligible[at]
	copy(a.eligible[1:], a.eligible[:at])
	a.eligible[0] = v
	if v.stale {
		v.build(a)
	}
	return v
}

// build computes everything from the present nodes.
func (v *eligibleNodes) build(a *Accounts) {
	v.root, v.excluded, v.stale = branch{}, [filterCount]int{}, false
	v.positions = make([]position, len(a.byNumber))
	v.filters = nil
	for i := range filters {
		if f := &filters[i]; f.passes != nil && f.applies(&requirements{rules: &v.rules}) {
			v.filters = append(v.filters, f)
		}
	}
	nodes := a.sorted()
	for _, nd := range nodes {
		l := v.root.descend(v.rules.spread, nd.obj)
		v.positions[nd.num] = position{leaf: l, rank: int32(len(l.nodes))}
		l.nodes = append(l.nodes, nd)
	}
	if len(v.rules.spread) == 0 && v.root.leaf == nil {
		v.root.leaf = &leaf{}
	}
	for _, nd := range nodes {
		v.admit(nd)
	}
}

// admit adds the node if it passes the filters, and counts it as excluded otherwise.
func (v *eligibleNodes) admit(nd *node) {
	p := &v.positions[nd.num]
	for _, f := range v.filters {
		if !f.passes(&v.rules, nd.obj) {
			p.fails = f.id
			v.excluded[f.id]++
			return
		}
	}
	p.fails = filterNone
	p.leaf.add(p.rank, nd.active)
}

// changed observes a change of a node that is still there.
func (v *eligibleNodes) changed(nd *node) {
	if v.stale {
		return
	}
	p := &v.positions[nd.num]
	if v.root.at(v.rules.spread, nd.obj) != p.leaf {
		v.stale = true
		return
	}
	if p.fails == filterNone {
		p.leaf.remove(p.rank, nd.active)
	} else {
		v.excluded[p.fails]--
	}
	v.admit(nd)
}

// moved observes that the node's number of active tasks has changed from the given one.
func (v *eligibleNodes) moved(nd *node, from int32) {
	if v.stale || int(nd.num) >= len(v.positions) {
		return
	}
	if p := &v.positions[nd.num]; p.member() {
		p.leaf.move(p.rank, from, nd.active)
	}
}
