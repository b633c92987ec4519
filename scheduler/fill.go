package scheduler

// fill assigns up to want tasks to the nodes of one leaf of the preference tree (tree.go), and returns how many it
// assigned.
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
	// First go down the ranking. inUse has the nodes reached so far, best first, and useNext appends the next one.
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
	// Then go round robin, and drop the nodes that are full. They are counted to explain why tasks stay pending.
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
