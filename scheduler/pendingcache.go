package scheduler

// Optimization: every pass tries again to place the groups that fit nowhere. In a large cluster it would cost too much
// to check all nodes after every event. So the results of the filters are remembered, and only the nodes that have
// changed are checked again. The result is the same.

const (
	// maxPending limits how many groups are remembered. Each takes one byte for each node.
	maxPending = 64
	// changeLog is how many changes of nodes are remembered. It must be a power of two.
	changeLog = 1 << 14
)

// pendingKey tells groups apart.
type pendingKey struct {
	service  versionedService
	eligible string
}

// pending is a group that fits nowhere, with the filter that excludes each node.
type pending struct {
	requirements *requirements
	// upTo is the number of changes that failed includes.
	upTo uint64
	// failed has the first filter that each node fails, by node number; filterNone for numbers without a node.
	failed []Filter
	// rejected counts the nodes that each filter excludes.
	rejected filterCounts
}

// recheck runs the filters again for the node with a number, and reports whether the group now fits there. nd is nil
// if no node has the number.
func (p *pending) recheck(number int32, nd *node, needs *requirements) (fits bool) {
	exists := nd != nil && nd.obj != nil
	before, after := p.failed[number], filterNone
	if exists {
		after = needs.firstFailed(nd)
	}
	if before != filterNone {
		p.rejected[before]--
	}
	if after != filterNone {
		p.rejected[after]++
	}
	p.failed[number] = after
	return exists && after == filterNone
}

// noteChange notes that something about the node has changed.
func (a *Accounts) noteChange(nd *node) {
	if len(a.pending) == 0 {
		return // no group is remembered
	}
	a.changes[a.changed%changeLog] = nd.num
	a.changed++
}

// rememberPending remembers a group that fits nowhere, and counts the nodes that each filter excludes.
func (a *Accounts) rememberPending(needs *requirements, rejected *filterCounts) {
	group := &pending{requirements: needs, upTo: a.changed, failed: make([]Filter, len(a.byNumber))}
	for _, nd := range a.sorted() {
		group.recheck(nd.num, nd, needs)
	}
	*rejected = group.rejected
	if len(a.pending) >= maxPending {
		clear(a.pending) // the groups that still wait are remembered again at their next try
	}
	if a.changes == nil {
		a.changes = make([]int32, changeLog)
	}
	a.pending[needs.key] = group
}

// stillPending reports whether the group is known to fit nowhere, and if so counts the nodes that each filter
// excludes. If it returns false, the group must be tried.
func (a *Accounts) stillPending(needs *requirements, rejected *filterCounts) bool {
	group := a.pending[needs.key]
	if group == nil {
		return false
	}
	if !a.catchUp(group, needs) {
		delete(a.pending, needs.key)
		return false
	}
	*rejected = group.rejected
	return true
}

// catchUp checks the nodes that have changed since the group's last try, and reports whether it still fits nowhere. It
// also returns false if all nodes must be checked, or if that is cheaper.
func (a *Accounts) catchUp(group *pending, needs *requirements) bool {
	tooManyChanges := a.changed-group.upTo > uint64(min(changeLog, len(a.byNumber)))
	if tooManyChanges || len(group.failed) != len(a.byNumber) || !group.requirements.equal(needs) {
		return false
	}
	for ; group.upTo != a.changed; group.upTo++ {
		number := a.changes[group.upTo%changeLog]
		if fits := group.recheck(number, a.byNumber[number], needs); fits {
			return false
		}
	}
	return true
}
