package scheduler

// The services of a placement group must share a node, so this file checks them all or nothing, like gang scheduling. A
// Group is something else: the identical tasks of one service. To book a task is to reserve its resources in the
// Accounts, the scheduler's index of nodes, until the scheduling pass ends.

// BookTogether books all tasks of the groups on one node. If they do not all fit, it books none, and returns false.
func (a *Accounts) BookTogether(groups []Group, nodeID string) bool {
	nd, start := a.byID[nodeID], len(a.bookings.groups)
	if nd == nil || nd.obj == nil {
		return false
	}
	defer a.IgnoreMemory()() // it keeps no group from starting, only its further replicas
	for _, g := range groups {
		d := a.requirementsOf(g.Task)
		room, _ := d.capacity(nd, d.service.count(nd.num))
		if d.firstFailed(nd) != filterNone || int(room) < g.N {
			a.rollbackTo(start)
			return false
		}
		p := groupPlacement{a: a, requirements: d, left: g.N}
		for len(d.genericOn(nd)) > 0 && p.left > 0 {
			p.assign(nd)
		}
		p.book(&candidate{node: nd, placed: int32(g.N)})
		a.bookings.end(d)
	}
	return true
}

// FitTogether is [Accounts.BookTogether] without bookings.
func (a *Accounts) FitTogether(groups []Group, nodeID string) bool {
	defer a.rollbackTo(len(a.bookings.groups))
	return a.BookTogether(groups, nodeID)
}
