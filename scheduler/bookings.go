package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// A booking reserves a node's resources for a task that was placed but is not stored yet, so that later decisions of
// the same orchestrator pass count it.

// bookings lists the provisional bookings since the last Rollback. It has few pointers, because a pass may book a
// million tasks.
type bookings struct {
	groups []bookedGroup
	// nodes has the bookings of all groups: a number of tasks on one node. A node with bookings keeps its number.
	nodes  []nodeCount
	claims []bookedClaims
}

// bookedGroup has the bookings of one group: the entries of nodes and claims from the end of the previous group up to
// these ends.
type bookedGroup struct {
	of            *requirements
	nodes, claims int
}

// bookedClaims are the generic resources that one task got.
type bookedClaims struct {
	num    int32
	claims []swarm.GenericResource
}

// end closes the bookings of a group.
func (j *bookings) end(of *requirements) {
	nodes := 0
	if k := len(j.groups); k > 0 {
		nodes = j.groups[k-1].nodes
	}
	if len(j.nodes) > nodes { // a group without tasks has no claims
		j.groups = append(j.groups, bookedGroup{of, len(j.nodes), len(j.claims)})
	}
}

// bookTasks adds n tasks to a node, without their generic resources. A negative n removes tasks.
func (a *Accounts) bookTasks(nd *node, d *requirements, s *taskCounts, n int32) {
	nd.usedCPU += int64(n) * d.cpu
	nd.usedMem += int64(n) * d.mem
	nd.takenMem += int64(n) * bookable(d.need)
	for _, p := range d.ports {
		nd.holdPort(p, d.holder, n)
	}
	nd.tasks += n
	a.addActiveOf(s, nd, n)
}

// Unbook takes back placements of the latest Place or Check whose tasks cannot use them, for example because they got
// no address. Their resources are free for other tasks in the same pass.
func (a *Accounts) Unbook(given []Placement) {
	if len(given) == 0 {
		return
	}
	j := &a.bookings
	last := len(j.groups) - 1
	of, before := j.groups[last].of, bookedGroup{}
	if last > 0 {
		before = j.groups[last-1]
	}
	back, claims := make(map[int32]int32), make(map[*swarm.GenericResource]bool)
	for _, pl := range given {
		nd := a.byID[pl.NodeID]
		back[nd.num]++
		if len(pl.GenericResources) > 0 {
			nd.claim(pl.GenericResources, -1)
			claims[&pl.GenericResources[0]] = true
		}
	}
	s := a.openService(of.serviceID)
	for i := before.nodes; i < len(j.nodes); i++ {
		b := &j.nodes[i]
		if n := min(back[b.num], b.count); n > 0 {
			a.bookTasks(a.byNumber[b.num], of, s, -n)
			b.count -= n
			back[b.num] -= n
		}
	}
	a.dropServiceIfEmpty(of.serviceID, s)
	nodes := slices.DeleteFunc(j.nodes[before.nodes:], func(b nodeCount) bool { return b.count == 0 })
	j.nodes = j.nodes[:before.nodes+len(nodes)]
	booked := slices.DeleteFunc(j.claims[before.claims:], func(b bookedClaims) bool {
		return len(b.claims) > 0 && claims[&b.claims[0]]
	})
	j.claims = j.claims[:before.claims+len(booked)]
	j.groups = j.groups[:last]
	j.end(of)
}

// Rollback takes back all bookings of Place and Check since the last Rollback. Every pass ends with it, whether its
// decisions will be committed or not: SetTask adds the committed ones.
func (a *Accounts) Rollback() {
	a.rollbackTo(0)
	if cap(a.bookings.nodes) > maxReusedBookings {
		a.bookings = bookings{}
	}
}

// rollbackTo takes back all groups from the given one on.
func (a *Accounts) rollbackTo(group int) {
	j := &a.bookings
	for len(j.groups) > group {
		last := len(j.groups) - 1
		g, before := j.groups[last], bookedGroup{}
		if last > 0 {
			before = j.groups[last-1]
		}
		for _, c := range j.claims[before.claims:g.claims] {
			a.byNumber[c.num].claim(c.claims, -1)
		}
		s := a.openService(g.of.serviceID)
		for _, b := range j.nodes[before.nodes:g.nodes] {
			nd := a.byNumber[b.num]
			a.bookTasks(nd, g.of, s, -b.count)
			a.dropNodeIfEmpty(nd)
		}
		a.dropServiceIfEmpty(g.of.serviceID, s)
		clear(j.claims[before.claims:])
		j.groups[last] = bookedGroup{}
		j.groups, j.nodes, j.claims = j.groups[:last], j.nodes[:before.nodes], j.claims[:before.claims]
	}
}

// Booked returns the number of tasks that Rollback would take back.
func (a *Accounts) Booked() int {
	n := 0
	for _, b := range a.bookings.nodes {
		n += int(b.count)
	}
	return n
}
