package scheduler

import (
	"cmp"
	"slices"
)

// spread assigns up to want tasks to nodes of a branch and returns how many it assigned. want may be more than are
// left.
//
// Every branch below is to end with the same number of the service's tasks. What one cannot take goes to the others in
// a further round.
func (p *groupPlacement) spread(b *branch, want int) int {
	if b.leaf != nil {
		return p.placementOn(b.leaf).fill(want)
	}
	took := 0
	usable, tasks := len(b.children), b.tasks // the branches that are not full, and the tasks that they had
	full := make([]bool, len(b.children))
	order := make([]int, len(b.children))
	for i := range order {
		order[i] = i
	}
	for progress := true; took != want && usable > 0 && progress; {
		progress = false
		// As in Swarm, the share is computed as if branches with more tasks could give some away. They cannot, so the
		// first branches are filled up to the share and the last ones may get fewer.
		total := tasks + want - took
		share, remainder := total/usable, total%usable
		p.rankBranches(b.children, order)
		for _, i := range order {
			c := b.children[i]
			if full[i] || c.hasShare(share, remainder) {
				continue
			}
			progress = true
			part := share - c.tasks
			if remainder > 0 {
				part++ // the remainder goes to the first branches, one task each
			}
			n := p.spread(c, part)
			switch {
			case n < part:
				full[i] = true
				tasks -= c.tasks
				usable--
			case remainder > 0:
				remainder--
			}
			took += n
		}
	}
	return took
}

// hasShare reports whether the branch has all the tasks that are due to it: its share, and one more while a remainder
// is left to hand out.
func (b *branch) hasShare(share, remainder int) bool {
	if remainder == 0 {
		return b.tasks >= share
	}
	return b.tasks > share
}

// rankBranches sorts order, which has indexes of branches, by the best node of each branch. Full branches come last.
// Swarm leaves this order to chance. With a fixed one, all services with one replica would end up in the same branch.
func (p *groupPlacement) rankBranches(branches []*branch, order []int) {
	best := make([]*candidate, len(branches))
	for i, b := range branches {
		best[i] = p.best(b)
	}
	slices.SortFunc(order, func(i, j int) int {
		x, y := best[i], best[j]
		switch {
		case x == nil && y == nil:
			return cmp.Compare(i, j)
		case x == nil:
			return 1
		case y == nil:
			return -1
		}
		return cmp.Or(x.compare(y), cmp.Compare(i, j))
	})
}

// best returns the best node of a branch at this moment, nil if all are full.
func (p *groupPlacement) best(b *branch) *candidate {
	if b.leaf != nil {
		return p.placementOn(b.leaf).best()
	}
	var best *candidate
	for _, c := range b.children {
		if x := p.best(c); x != nil && x.outranks(best) {
			best = x
		}
	}
	return best
}
