package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// This file adds counterfactuals to the explanation of a placement. It changes a node or the task in the Accounts (the
// scheduler's index of nodes and their usage), schedules the group of identical tasks again, and undoes the change.
// Nothing is booked, that is, no resources stay reserved.

// Alternative is a change with which a task would get another node.
type Alternative struct {
	// Text names the change and its result: "If node2 were active, the task would go to node2."
	Text string `json:"text"`
	// NodeID is the node that the task would get, "" for none.
	NodeID string `json:"node_id,omitempty"`
}

const (
	maxAlternatives = 3
	// maxWhatIfs limits the changes that are tried, because each one places the whole group.
	maxWhatIfs = 24
)

// whatIf is a change of one node, of the task, or of both.
type whatIf struct {
	conditions []string
	// size orders the changes. One task, one label, one setting and the whole reservation of one task count as 1.
	size  float64
	node  *cluster.Node
	task  *cluster.Task
	added []*cluster.Task // further tasks on the node
}

func (c *whatIf) assume(size float64, format string, args ...any) {
	c.size += size
	c.conditions = append(c.conditions, fmt.Sprintf(format, args...))
}

// Alternatives returns small changes with which task i of the group would get another node, the smallest first. It
// tries more tasks or less room on the chosen node, and gives excluded nodes what they lack. Each change is checked by
// placing the group again. Alternatives books nothing. With a [ScoreFunc] there are none, which would take too long.
func (a *Accounts) Alternatives(g Group, i int, now time.Time) []Alternative {
	if a.scoring != nil {
		return nil
	}
	placements := a.tryPlace(g, now).Placements
	chosen := nodeOf(placements, i)
	undo := a.addTasks(assigned(g.Task, placements[:min(i, len(placements))]))
	whatIfs := a.whatIfs(g.Task, chosen)
	undo()
	slices.SortStableFunc(whatIfs, func(x, y whatIf) int { return cmp.Compare(x.size, y.size) })
	var found []Alternative
	shown := make(map[string]bool) // conditions, and changed nodes with their results
	for k, c := range whatIfs {
		if k >= maxWhatIfs && c.node.ID != chosen {
			continue
		}
		old := a.byID[c.node.ID].obj
		a.SetNode(c.node)
		undo := a.addTasks(c.added)
		other := nodeOf(a.tryPlace(Group{Task: c.task, N: g.N}, now).Placements, i)
		undo()
		a.SetNode(old)
		key, condition := c.node.ID+" "+other, strings.Join(c.conditions, " and ")
		if other == chosen || shown[key] || shown[condition] {
			continue
		}
		shown[key], shown[condition] = true, true
		result := "find no node"
		if other != "" {
			result = "go to " + a.byID[other].name()
		}
		text := fmt.Sprintf("If %s, the task would %s.", condition, result)
		if found = append(found, Alternative{Text: text, NodeID: other}); len(found) == maxAlternatives {
			break
		}
	}
	return found
}

func (nd *node) name() string { return cmp.Or(nd.obj.Description.Hostname, nd.id) }

// whatIfs returns the changes that may give the task another node than the chosen one.
func (a *Accounts) whatIfs(t *cluster.Task, chosen string) []whatIf {
	d := a.requirementsOf(t)
	var all []whatIf
	if chosen != "" {
		all = d.whatIfsAgainst(t, a.byID[chosen])
	}
	for _, nd := range a.sorted() {
		if d.firstFailed(nd) != filterNone {
			all = append(all, d.whatIfFor(t, nd))
		}
	}
	return all
}

// whatIfsAgainst returns changes that make a node less suitable.
func (d *requirements) whatIfsAgainst(t *cluster.Task, nd *node) []whatIf {
	const mostTasks = 4
	var all []whatIf
	add := func(size float64, condition string) *whatIf {
		n := *nd.obj
		condition = "the chosen node, " + nd.name() + ", " + condition
		all = append(all, whatIf{conditions: []string{condition}, size: size, node: &n, task: t})
		return &all[len(all)-1]
	}
	for n := 1; n <= mostTasks; n++ {
		here := slices.Repeat([]Placement{{NodeID: nd.id}}, n)
		more := strings.Replace(humanize.Count(n, "task"), " ", " more ", 1)
		add(float64(n), "had "+more+" of another service").added = assigned(&cluster.Task{}, here)
		add(float64(n), "had "+more+" of this service").added = assigned(t, here)
	}
	if free := nd.cpu - nd.usedCPU; d.cpu > 0 {
		c := add(float64(free-d.cpu)/float64(d.cpu),
			fmt.Sprintf("had less than %s CPU free instead of %s", cpus(d.cpu), cpus(free)))
		c.node.Description.Resources.NanoCPUs = nd.usedCPU + d.cpu - 1
	}
	if free := nd.mem - nd.usedMem; d.mem > 0 {
		c := add(float64(free-d.mem)/float64(d.mem),
			fmt.Sprintf("had less than %s free instead of %s", humanize.Bytes(d.mem), humanize.Bytes(free)))
		c.node.Description.Resources.MemoryBytes = nd.usedMem + d.mem - 1
	}
	// Pausing the node always changes the decision and tells little, so it ranks after the added tasks.
	add(mostTasks+1, "were paused").node.Spec.Availability = swarm.NodeAvailabilityPause
	return all
}

// whatIfFor returns the change with which an excluded node passes all filters.
func (d *requirements) whatIfFor(t *cluster.Task, nd *node) whatIf {
	n, task := *nd.obj, *t
	c, name, r := whatIf{node: &n, task: &task}, nd.name(), d.rules
	task.Spec.Placement = new(*cmp.Or(t.Spec.Placement, &swarm.Placement{}))
	if n.State() != swarm.NodeStateReady {
		n.Status.State, n.Status.Message = swarm.NodeStateReady, ""
		c.assume(1, "%s were ready", name)
	}
	if availability(&n) != swarm.NodeAvailabilityActive {
		n.Spec.Availability = swarm.NodeAvailabilityActive
		c.assume(1, "%s were active", name)
	}
	if d.resources {
		d.addResources(&c, nd)
	}
	for _, p := range r.plugins {
		if e := &n.Description.Engine; !hasPlugin(p, &n) {
			e.Plugins = append(slices.Clip(e.Plugins), swarm.PluginDescription{Type: p.kind, Name: p.name})
			c.assume(1, "%s had the plugin %s", name, p.name)
		}
	}
	c.meetConstraints(r.constraints, name)
	if FilterPlatform.excludes(d, nd) {
		task.Spec.Placement.Platforms = nil
		if have := n.Description.Platform; have == (swarm.Platform{}) {
			c.assume(1, "%s reported a platform that the image supports", name)
		} else {
			c.assume(1, "the image supported %s", platformName(have))
		}
	}
	if r.dataPlane && n.NoDataPlane {
		n.NoDataPlane = false
		c.assume(1, "%s served published ports and overlay networks "+
			"(in the real cluster, 'miniswarm doctor --all' says why it does not)", name)
	}
	if !cluster.Allowed(&n).Covers(r.needs) {
		c.setLabel(cluster.LabelAllow, r.needs.String())
		c.assume(1, "%s allowed %s", name, r.needs)
	}
	if FilterHostPort.excludes(d, nd) {
		task.Endpoint = nil
		c.assume(1, "the service published no port in host mode")
	}
	if have := int64(d.service.count(nd.num)); d.max > 0 && have >= d.max {
		task.Spec.Placement.MaxReplicas = uint64(have + 1)
		c.assume(1, "the service allowed %d replicas per node", have+1)
	}
	return c
}

// addResources gives the changed node the resources that it lacks for one more task.
func (d *requirements) addResources(c *whatIf, nd *node) {
	has := &c.node.Description.Resources
	if short := nd.usedCPU + d.cpu - nd.cpu; short > 0 {
		has.NanoCPUs += short
		c.assume(float64(short)/float64(max(d.cpu, short)), "%s had another %s CPU free", nd.name(), cpus(short))
	}
	if short := nd.usedMem + d.mem - nd.mem; short > 0 {
		has.MemoryBytes += short
		c.assume(float64(short)/float64(max(d.mem, short)), "%s had another %s free", nd.name(), humanize.Bytes(short))
	}
	for _, q := range d.genericOn(nd) {
		g := nd.generic[q.kind]
		if short := q.n - g.left(); short > 0 {
			more := swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: q.kind, Value: short}}
			if g != nil && g.named { // the first entry of a kind counts, so this one replaces the names
				more.DiscreteResourceSpec.Value = q.n
			}
			has.GenericResources = append([]swarm.GenericResource{more}, has.GenericResources...)
			c.assume(1, "%s had %d more %s free", nd.name(), short, q.kind)
		}
	}
}

// meetConstraints changes the labels of the changed node, and drops the constraints that no label can meet.
func (c *whatIf) meetConstraints(constraints []Constraint, name string) {
	p := c.task.Spec.Placement
	p.Constraints = nil
	for _, k := range constraints {
		switch {
		case k.Matches(c.node):
		case !hasLabelPrefix(k.Key, nodeLabelPrefix):
			c.assume(1, "the service did not have the constraint %s", k)
			continue
		case k.Equal:
			c.setLabel(k.Key[len(nodeLabelPrefix):], k.Value)
			c.assume(1, "%s had the label %s=%s", name, k.Key[len(nodeLabelPrefix):], k.Value)
		default:
			c.setLabel(k.Key[len(nodeLabelPrefix):], "")
			c.assume(1, "%s did not have the label %s=%s (a constraint excludes it)",
				name, k.Key[len(nodeLabelPrefix):], k.Value)
		}
		p.Constraints = append(p.Constraints, k.String())
	}
}

func (c *whatIf) setLabel(key, value string) {
	labels := make(map[string]string)
	maps.Copy(labels, c.node.Spec.Labels)
	labels[key] = value
	c.node.Spec.Labels = labels
}
