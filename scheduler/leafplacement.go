package scheduler

import (
	"slices"
)

// Optimization: fill works as if it had a sorted list of all suitable nodes in a leaf of the preference tree (tree.go).
// This file builds that list only as far as it is read. A leaf holds the nodes that agree in all labels of the
// placement preferences. A group is a number of identical tasks, a candidate is a node that passes the filters, and a
// visit is one call of fill (fill.go), which hands out tasks.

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
