package scheduler

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// Placement preferences arrange the nodes in a tree, with one leaf for each combination of label values, such as a
// zone. Without preferences, the root is the only leaf. Place divides the tasks between the leaves, and each leaf gives
// its share to its best nodes. To book a task is to count it on its node before it is stored.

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
	// Placements are nodes for tasks of the group, in any order. There are fewer than the group has tasks if the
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
	if a.scoring != nil {
		return a.placeByScores(g, now)
	}
	p := groupPlacement{a: a, requirements: a.requirementsOf(g.Task), left: max(g.N, 0)}
	if p.left > 0 && !a.stillPending(p.requirements, &p.rejected) {
		p.failing = a.failingNodes(g.Task, now)
		p.prepare()
		if a.strategy == Even {
			p.placeEvenly()
		} else {
			p.spread(&p.eligible.root, p.left)
		}
		if !p.passed {
			a.rememberPending(p.requirements, &p.rejected)
		}
	}
	res := Result{Placements: p.placements}
	if p.left > 0 {
		res.Explanation = p.explanation()
	}
	p.summarize(&res.Decision, g, now)
	res.Decision.Explanation = res.Explanation
	p.finish()
	return res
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
	if f := d.firstFailed(nd); f != filterNone {
		return Placement{}, f.explanation(1)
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
	if len(p.generic) > 0 {
		pl.GenericResources = nd.choose(p.generic)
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
	if !p.passed {
		count = &p.rejected
	}
	if words := count.String(); words != "" {
		return statuscode.NoSuitableNode.Text() + " (" + words + ")"
	}
	return statuscode.NoSuitableNode.Text()
}

// prepare counts the service's tasks in each branch, and tells the rankers which nodes rank lower than their load says:
// those with tasks or recent failures of the service.
func (p *groupPlacement) prepare() {
	root := &p.eligible.root
	dense := p.service != nil && p.service.dense != nil
	if root.leaf == nil || !dense {
		root.reset()
		p.service.each(func(num, count int32) {
			at := p.eligible.position(num)
			if at.leaf == nil {
				return // the node was removed
			}
			at.leaf.tasks += int(count)
			if !dense && at.fails == filterNone && p.failing[num] == 0 {
				nd := p.a.byNumber[num]
				s := &p.placementOn(at.leaf).ranker
				s.withService = append(s.withService, candidate{node: nd, service: count, total: nd.active})
			}
		})
		root.sum()
	}
	for num, n := range p.failing {
		if at := p.eligible.position(num); at.member() {
			nd := p.a.byNumber[num]
			s := &p.placementOn(at.leaf).ranker
			s.failing = append(s.failing,
				candidate{node: nd, failures: n, service: p.service.count(num), total: nd.active})
		}
	}
}
