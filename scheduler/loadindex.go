package scheduler

import "slices"

// Optimization: nodes are kept ordered by load, so that the least loaded one is found without a search. Each leaf of
// the tree of placement preferences (tree.go), such as the nodes of one zone, has its own index. It is a bucket queue:
// one bitset of nodes for each number of tasks.

// loadIndex has the nodes of a leaf ordered by their number of active tasks, then by id. When a node's number changes
// by one, which is what nearly every change of the cluster comes down to, that costs a few instructions.
type loadIndex struct {
	// nodes has all nodes of the leaf by id; the index of a node is its rank. Members are the nodes that pass the
	// filters of eligibleNodes.
	nodes []*node
	// levels has the numbers of active tasks that members have, ascending.
	levels []level
	// freeSets has the sets of removed levels, for reuse.
	freeSets []*bitset
}

// level has the ranks of the members that have the same number of active tasks.
type level struct {
	active int32
	ranks  *bitset
}

// find returns the index in levels at which that number of tasks is, or belongs.
func (l *loadIndex) find(active int32) (int, bool) {
	lo, hi := 0, len(l.levels)
	for lo < hi {
		if mid := (lo + hi) / 2; l.levels[mid].active < active {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(l.levels) && l.levels[lo].active == active
}

func (l *loadIndex) add(rank, active int32) {
	i, found := l.find(active)
	if !found {
		l.levels = slices.Insert(l.levels, i, level{active, l.emptySet()})
	}
	l.levels[i].ranks.add(rank)
}

func (l *loadIndex) emptySet() *bitset {
	if k := len(l.freeSets); k > 0 {
		b := l.freeSets[k-1]
		l.freeSets = l.freeSets[:k-1]
		return b
	}
	return newBitset(len(l.nodes))
}

func (l *loadIndex) remove(rank, active int32) {
	i, found := l.find(active)
	if !found {
		return
	}
	b := l.levels[i].ranks
	if b.remove(rank); b.n == 0 {
		l.levels = slices.Delete(l.levels, i, i+1)
		l.freeSets = append(l.freeSets, b)
	}
}

// move observes that a member's number of active tasks has changed.
func (l *loadIndex) move(rank, from, to int32) {
	i, found := l.find(from)
	if !found {
		return
	}
	b := l.levels[i].ranks
	b.remove(rank)
	switch next := i + 1; {
	case to > from && next < len(l.levels) && l.levels[next].active == to:
		l.levels[next].ranks.add(rank)
	case b.n == 0 && l.staysSorted(i, from, to):
		l.levels[i].active = to // the node was alone in its level, and the order of levels stays
		b.add(rank)
	default:
		l.add(rank, to)
	}
	if b.n == 0 {
		i, _ = l.find(from)
		l.levels = slices.Delete(l.levels, i, i+1)
		l.freeSets = append(l.freeSets, b)
	}
}

// staysSorted reports whether level i can change its number of tasks without reaching that of a neighboring level.
func (l *loadIndex) staysSorted(i int, from, to int32) bool {
	if to > from {
		return i+1 == len(l.levels) || to < l.levels[i+1].active
	}
	if to < from {
		return i == 0 || to > l.levels[i-1].active
	}
	return false
}

// cursor walks the members of a leaf from the least loaded one on. The leaf must not change meanwhile.
type cursor struct {
	leaf  *leaf
	level int
	rank  int32
}

// next returns the next member, nil at the end.
func (c *cursor) next() *node {
	for c.level < len(c.leaf.levels) {
		if r := c.leaf.levels[c.level].ranks.next(c.rank); r >= 0 {
			c.rank = r + 1
			return c.leaf.nodes[r]
		}
		c.level, c.rank = c.level+1, 0
	}
	return nil
}
