package scheduler

import "cmp"

// Swarm's algorithm divides a group of identical tasks in bulk, which can leave nodes uneven. The strategy Even ranks
// again after each task. It descends the tree of placement preferences (tree.go), in which a branch is one label value,
// such as a zone, and a leaf holds the nodes. inUse has the nodes of a leaf that were considered so far.

// placeEvenly places the group by the strategy Even: one task at a time, each on the best node at that moment.
func (p *groupPlacement) placeEvenly() {
	for p.left > 0 {
		r := p.nextEvenLeaf(&p.eligible.root)
		if r == nil {
			return
		}
		p.passed = true
		r.giveToFirst()
		for b := &p.eligible.root; b != nil; b = b.chosen {
			b.tasks++
		}
	}
}

// nextEvenLeaf returns the placement on the leaf that has the node for the next task of a branch, nil if all nodes are
// full. The branch with the fewest tasks of the service comes first, and among equal ones that with the best node.
func (p *groupPlacement) nextEvenLeaf(b *branch) (best *leafPlacement) {
	b.chosen = nil
	if b.leaf != nil {
		if r := p.placementOn(b.leaf); r.bestToFront() {
			return r
		}
		return nil
	}
	for _, c := range b.children {
		if best != nil && c.tasks > b.chosen.tasks {
			continue
		}
		r := p.nextEvenLeaf(c)
		if r == nil {
			continue
		}
		if best == nil || cmp.Or(c.tasks-b.chosen.tasks, r.inUse[0].compare(&best.inUse[0])) < 0 {
			best, b.chosen = r, c
		}
	}
	return best
}

// bestToFront makes the leaf's best node the first of inUse, which is a heap here. It returns false if all are full.
func (r *leafPlacement) bestToFront() bool {
	c := r.peek()
	if c == nil {
		return len(r.inUse) > 0
	}
	if len(r.inUse) == 0 || c.compareFully(&r.inUse[0]) < 0 {
		r.useNext()
		for i := len(r.inUse) - 1; i > 0; i = (i - 1) / 2 {
			r.inUse[i], r.inUse[(i-1)/2] = r.inUse[(i-1)/2], r.inUse[i]
		}
	}
	return len(r.inUse) > 0
}

// giveToFirst assigns one task to the first candidate, and restores the heap.
func (r *leafPlacement) giveToFirst() {
	r.give(0)
	heap := candidateHeap(r.inUse)
	if heap[0].capacity > 0 {
		heap.down(0)
		return
	}
	r.p.fullNodes[heap[0].limitedBy]++
	r.full = append(r.full, heap.pop())
	r.inUse = heap
}
