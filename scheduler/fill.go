package scheduler

import (
	"cmp"
	"slices"
)

// leafPlacement is the placement of one group on the nodes of one leaf. It finds candidates from the best on, and only
// as many as it needs.
type leafPlacement struct {
	p    *groupPlacement
	leaf *leaf
	// inUse has the candidates in use in the present visit, in the order in which they came into use. waiting has those
	// that were in use in an earlier visit, best first; full has those among them that can take no more tasks.
	inUse, waiting, full []candidate
	// ahead is a candidate that was found but is not in use yet.
	ahead    candidate
	hasAhead bool
	ranker   ranker
	ranking  bool // ranker was started
	// ring has the indexes of the candidates that still take tasks in round robin.
	ring []int32
	// visits counts the calls of fill. spread visits a leaf again if another branch could not take its share.
	visits int
}

// placementOn returns the placement on a leaf and creates it if needed.
func (p *groupPlacement) placementOn(l *leaf) *leafPlacement {
	if l.placement == nil {
		l.placement = p.a.takeLeafPlacement()
		l.placement.p, l.placement.leaf = p, l
		l.placement.ranker.p, l.placement.ranker.leaf = p, l
		p.leaves = append(p.leaves, l.placement)
	}
	return l.placement
}

// takeLeafPlacement returns an empty leafPlacement, if possible one whose slices are already allocated.
func (a *Accounts) takeLeafPlacement() *leafPlacement {
	if k := len(a.freePlacements); k > 0 {
		r := a.freePlacements[k-1]
		a.freePlacements = a.freePlacements[:k-1]
		return r
	}
	return &leafPlacement{}
}

// Limits of the memory that is kept for the next group or pass.
const (
	maxReusedPlacements = 64
	maxReusedCandidates = 1 << 14
	maxReusedBookings   = 1 << 16
)

// putLeafPlacement keeps a finished leafPlacement for takeLeafPlacement.
func (a *Accounts) putLeafPlacement(r *leafPlacement) {
	if len(a.freePlacements) >= maxReusedPlacements || cap(r.inUse) > maxReusedCandidates || cap(r.ranker.withService) > maxReusedCandidates {
		return
	}
	clear(r.inUse)
	*r = leafPlacement{inUse: r.inUse[:0], ring: r.ring[:0], ranker: ranker{rounds: r.ranker.rounds[:0]}}
	a.freePlacements = append(a.freePlacements, r)
}

// fill assigns up to want tasks to nodes of the leaf and returns how many it assigned.
//
// The best node gets tasks until the next one is strictly better, then that one, and so on. When the last node has had
// its turn, the tasks go round robin over all nodes. Only neighbors are compared, so a large group may end unevenly on
// nodes that were very uneven before. Swarm does the same.
func (r *leafPlacement) fill(want int) int {
	p := r.p
	want = min(want, p.left)
	if r.visits++; r.visits > 1 {
		r.revisit()
	}
	if want <= 0 || !r.useNext() {
		return 0
	}
	p.passed = true
	done := 0
	for i := 0; ; {
		r.give(i)
		if done++; done == want {
			return done
		}
		if i+1 == len(r.inUse) && !r.useNext() {
			break
		}
		cur, next := &r.inUse[i], &r.inUse[i+1]
		switch {
		case next.compare(cur) < 0:
			i++
		case cur.capacity == 0:
			cur.countedFull = true
			i++
		}
		p.fullNodes = filterCounts{}
	}
	for i := range r.inUse {
		if !r.inUse[i].countedFull {
			r.ring = append(r.ring, int32(i))
		}
	}
	for len(r.ring) > 0 {
		kept := 0
		for _, i := range r.ring {
			c := &r.inUse[i]
			if c.capacity == 0 {
				p.fullNodes[c.limitedBy]++
				continue
			}
			r.ring[kept] = i
			kept++
			p.fullNodes = filterCounts{}
			r.give(int(i))
			if done++; done == want {
				return done
			}
		}
		r.ring = r.ring[:kept]
	}
	return done
}

// give assigns one task to a candidate.
func (r *leafPlacement) give(i int) {
	c := &r.inUse[i]
	c.service++
	c.total++
	c.capacity--
	c.placed++
	r.p.assign(c.node)
}

// useNext starts to use the next best node. It returns false if there is none.
func (r *leafPlacement) useNext() bool {
	if r.ranking && !r.hasAhead && len(r.waiting) == 0 { // the usual case
		c, ok := r.ranker.next(unlimited)
		if ok {
			r.inUse = append(r.inUse, c)
		}
		return ok
	}
	c := r.peek()
	if c == nil {
		return false
	}
	r.inUse = append(r.inUse, *c)
	if len(r.waiting) > 0 && c == &r.waiting[0] {
		r.waiting = r.waiting[1:]
	} else {
		r.hasAhead = false
	}
	return true
}

// peek returns the best node that is not in use in this visit, nil if there is none.
func (r *leafPlacement) peek() *candidate {
	if !r.ranking {
		r.ranking = true
		r.ranker.start()
	}
	if !r.hasAhead {
		r.ahead, r.hasAhead = r.ranker.next(unlimited)
	}
	var best *candidate
	if r.hasAhead {
		best = &r.ahead
	}
	if len(r.waiting) > 0 && r.waiting[0].outranks(best) {
		return &r.waiting[0]
	}
	return best
}

// revisit ranks the used nodes again for another visit. Full nodes are left out and counted.
func (r *leafPlacement) revisit() {
	used := slices.Concat(r.inUse, r.waiting)
	r.inUse, r.waiting, r.ring = r.inUse[:0], nil, r.ring[:0]
	for i := range used {
		if used[i].capacity > 0 {
			r.waiting = append(r.waiting, used[i])
			continue
		}
		r.p.fullNodes[used[i].limitedBy]++
		r.full = append(r.full, used[i])
	}
	slices.SortFunc(r.waiting, func(a, b candidate) int { return a.compareFully(&b) })
	if r.peek() != nil {
		r.p.fullNodes = filterCounts{}
	}
}

// best returns the best node of the leaf at this moment, nil if all are full.
func (r *leafPlacement) best() *candidate {
	best := r.peek()
	for i := range r.inUse {
		if c := &r.inUse[i]; c.capacity > 0 && c.outranks(best) {
			best = c
		}
	}
	return best
}

// each calls f for all candidates that were found.
func (r *leafPlacement) each(f func(*candidate)) {
	for _, cs := range [][]candidate{r.inUse, r.waiting, r.full} {
		for i := range cs {
			f(&cs[i])
		}
	}
	if r.hasAhead {
		f(&r.ahead)
	}
}

// candidate is a node that passes all filters, with the values that rank it. They change while the group is placed.
type candidate struct {
	node *node
	// failures are the recent failures, 0 below failureLimit. service counts the active tasks of this service on the
	// node, total all active tasks.
	failures, service, total int32
	// capacity is how many further tasks the node takes; limitedBy is the filter that excludes it after that.
	capacity  int32
	limitedBy Filter
	// pack is set if reserved ranks the node instead of its tasks. reserved is its share before the group was placed.
	pack     bool
	reserved int32
	// placed is how many tasks of the group the node got.
	placed int32
	// countedFull is set when the full node was counted in groupPlacement.fullNodes.
	countedFull bool
}

// compare ranks two nodes. It returns 0 where Swarm leaves the order to chance.
func (c *candidate) compare(o *candidate) int {
	if c.failures != o.failures {
		return cmp.Compare(c.failures, o.failures)
	}
	if c.pack {
		return cmp.Compare(o.reserved, c.reserved)
	}
	if c.service != o.service {
		return cmp.Compare(c.service, o.service)
	}
	return cmp.Compare(c.total, o.total)
}

// compareFully ranks two nodes; the lower id wins a tie.
func (c *candidate) compareFully(o *candidate) int {
	if r := c.compare(o); r != 0 {
		return r
	}
	return cmp.Compare(c.node.id, o.node.id)
}

// outranks reports whether c is better than the best candidate so far, which is nil if there is none yet.
func (c *candidate) outranks(best *candidate) bool { return best == nil || c.compareFully(best) < 0 }
