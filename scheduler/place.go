package scheduler

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// Group is a number of interchangeable tasks: tasks of the same service and spec version.
type Group struct {
	// Task is one of them. It has no node yet; its networks and ports are allocated.
	Task *cluster.Task
	// N is the number of tasks.
	N int
}

// Placement is the node for one task.
type Placement struct {
	NodeID string
	// GenericResources are the node's resources that the task may use, to be stored in the task; nil if it needs none.
	GenericResources []swarm.GenericResource
}

// Result is the result of [Accounts.Place].
type Result struct {
	// Placements are nodes for tasks of the group, in the order of their choice. There are fewer than tasks if the
	// remaining tasks fit nowhere.
	Placements []Placement
	// Explanation is Swarm's text for the tasks that fit nowhere, for Status.Err: "no suitable node (...)". It is empty
	// if all fit.
	Explanation string
	// Decision says why, without the table of all nodes.
	Decision Decision
}

// Place finds nodes for up to g.N tasks and books them. Equal Accounts give equal results.
func (a *Accounts) Place(g Group, now time.Time) Result {
	if a.scoring != nil { // a simulation with a custom strategy
		return a.placeByScores(g, now)
	}
	p := groupPlacement{a: a, requirements: a.requirementsOf(g.Task), left: max(g.N, 0)}
	if p.left > 0 {
		p.assignAll(g.Task, now)
	}
	res := Result{Placements: p.placements}
	p.summarize(&res.Decision, g, now)
	p.finish()
	if p.left > 0 {
		res.Explanation = p.explanation() // the rooms count this group's tasks
	}
	res.Decision.Explanation = res.Explanation
	return res
}

// assignAll assigns as many of the group's tasks as fit.
func (p *groupPlacement) assignAll(t *cluster.Task, now time.Time) {
	if p.a.stillPending(p.requirements, &p.rejected) {
		return // no node passed the filters last time, and none of those that have changed passes now
	}
	p.failing = p.a.failingNodes(t, now)
	p.prepare()
	if p.a.strategy == Even {
		p.placeEvenly()
	} else {
		p.spread(&p.eligible.root, p.left)
	}
	if !p.passed {
		p.a.rememberPending(p.requirements, &p.rejected)
	}
}

// Check reports whether a task fits on the node that it was created for, as tasks of global services are. If it does,
// Check books it there. Otherwise it returns Swarm's explanation, which here does not begin with "no suitable node".
func (a *Accounts) Check(t *cluster.Task, nodeID string, _ time.Time) (Placement, string) {
	nd := a.byID[nodeID]
	if nd == nil || nd.obj == nil {
		return Placement{}, FilterReady.explanation(1)
	}
	d := a.requirementsOf(t)
	d.holder.task = t.ID
	if isFirstOnOwnNode := t.NodeID != "" && d.service.count(nd.num) == 0; isFirstOnOwnNode || a.isFirst(d) {
		d.exempt = nd
	}
	if f := d.firstFailed(nd); f != filterNone {
		return Placement{}, d.withMemory(f.explanation(1), []*node{nd})
	}
	p := groupPlacement{a: a, requirements: d, left: 1}
	p.assign(nd)
	p.book(&candidate{node: nd, placed: 1})
	a.bookings.end(d)
	return p.placements[0], ""
}

// groupPlacement is the state of placing one group.
type groupPlacement struct {
	*requirements
	a *Accounts
	// failing has the recent failures of this service and spec version by node number, where they reach failureLimit.
	failing map[int32]int32

	left       int
	placements []Placement
	// leaves has the state of each leaf that the group has reached, in that order.
	leaves []*leafPlacement

	// passed is set when a node has passed all filters. fullNodes counts the nodes that could take no further task,
	// by filter. As in Swarm, the count restarts whenever a node passes.
	passed    bool
	fullNodes filterCounts
	// examined counts the nodes that the search has checked, rejected those of them that a filter excluded.
	examined int
	rejected filterCounts
}

// assign assigns the next task to the node.
func (p *groupPlacement) assign(nd *node) {
	pl := Placement{NodeID: nd.id}
	if generic := p.genericOn(nd); len(generic) > 0 {
		pl.GenericResources = nd.choose(generic)
		nd.claim(pl.GenericResources, 1)
		p.a.bookings.claims = append(p.a.bookings.claims, bookedClaims{nd.num, pl.GenericResources})
	}
	if p.placements == nil {
		p.placements = make([]Placement, 0, p.left)
	}
	p.placements = append(p.placements, pl)
	p.left--
}

// book adds the tasks that a candidate got to the Accounts.
func (p *groupPlacement) book(c *candidate) {
	if c.placed == 0 {
		return
	}
	if p.service == nil {
		p.service = p.a.openService(p.serviceID)
	}
	p.a.bookings.nodes = append(p.a.bookings.nodes, nodeCount{c.node.num, c.placed})
	p.a.bookTasks(c.node, p.requirements, p.service, c.placed)
}

// finish books all tasks and releases the placements on the leaves.
func (p *groupPlacement) finish() {
	for _, r := range p.leaves {
		r.each(p.book)
		r.leaf.placement = nil
		p.a.putLeafPlacement(r)
	}
	p.a.bookings.end(p.requirements)
}

// explanation returns why the remaining tasks fit nowhere.
func (p *groupPlacement) explanation() string {
	count := &p.fullNodes
	if !p.passed { // as in Swarm, the nodes that failed from the start are named only if no node got a task
		count = &p.rejected
	}
	if p.passed && count[FilterMemory] > 0 { // this text stays, so it must be about all nodes
		count = &filterCounts{}
		for _, nd := range p.a.sorted() {
			count[p.firstFailed(nd)]++
		}
	}
	if words := count.String(); words != "" {
		return p.withMemory(statuscode.NoSuitableNode.Text()+" ("+words+")", p.a.sorted())
	}
	return statuscode.NoSuitableNode.Text()
}
