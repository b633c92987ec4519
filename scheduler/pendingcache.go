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

// pending is a group that fits nowhere, with the filters that exclude each node.
type pending struct {
	requirements *requirements
	// upTo is the number of changes that failed includes.
	upTo uint64
	// failed has the first filter that each node fails, by node number; filterNone for numbers without a node.
	failed []Filter
	count  filterCounts
}

// noteChange notes that something about the node has changed.
func (a *Accounts) noteChange(nd *node) {
	if len(a.pending) == 0 {
		return // no group is remembered
	}
	a.changes[a.changed%changeLog] = nd.num
	a.changed++
}

// rememberPending remembers a group that fits nowhere, and counts the filters that exclude the nodes.
func (a *Accounts) rememberPending(d *requirements, count *filterCounts) {
	m := &pending{requirements: d, upTo: a.changed, failed: make([]Filter, len(a.byNumber))}
	for _, nd := range a.sorted() {
		m.recheck(d, nd)
	}
	*count = m.count
	if len(a.pending) >= maxPending {
		clear(a.pending) // the groups that still wait are remembered again at their next try
	}
	if a.changes == nil {
		a.changes = make([]int32, changeLog)
	}
	a.pending[d.key] = m
}

// recheck computes the filter that excludes a node again.
func (m *pending) recheck(d *requirements, nd *node) {
	v := &m.failed[nd.num]
	m.count[*v]--
	if *v = filterNone; nd.obj != nil {
		*v = d.firstFailed(nd)
	}
	m.count[*v]++
	m.count[filterNone] = 0
}

// stillPending reports whether the group is known to fit nowhere, and counts the filters that exclude the nodes. If it
// returns false, the group must be tried.
func (a *Accounts) stillPending(d *requirements, count *filterCounts) bool {
	m := a.pending[d.key]
	if m == nil {
		return false
	}
	tooMany := a.changed-m.upTo > uint64(min(changeLog, len(a.byNumber)))
	if tooMany || len(m.failed) != len(a.byNumber) || !m.requirements.equal(d) {
		delete(a.pending, d.key)
		return false
	}
	for ; m.upTo != a.changed; m.upTo++ {
		num := a.changes[m.upTo%changeLog]
		nd := a.byNumber[num]
		switch {
		case nd == nil:
			m.count[m.failed[num]]--
			m.failed[num] = filterNone
			m.count[filterNone] = 0
			continue
		case nd.obj == nil:
			m.recheck(d, nd)
			continue
		}
		if m.recheck(d, nd); m.failed[num] == filterNone {
			delete(a.pending, d.key)
			return false
		}
	}
	*count = m.count
	return true
}
