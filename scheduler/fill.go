package scheduler

// fill assigns up to want tasks to the nodes of one leaf, and returns how many it assigned.
//
// inUse stands for the leaf's ranking. It has the candidates reached so far, best first. useNext appends the next one,
// and returns false if there is none.
func (r *leafPlacement) fill(want int) int {
	want = min(want, r.p.left)
	r.visits++
	if r.visits > 1 {
		r.revisit() // the tasks of the earlier call have changed the ranking
	}
	if want <= 0 || !r.useNext() {
		return 0
	}
	r.p.passed = true
	done := r.downTheRanking(want)
	if done < want {
		done += r.roundRobin(want - done)
	}
	return done
}

// downTheRanking gives tasks to the best node until the next one is strictly better, then to that one, and so on. Only
// neighbors are compared, so a large group may end unevenly on nodes that were very uneven before. Swarm does the same.
func (r *leafPlacement) downTheRanking(want int) (done int) {
	for i := 0; ; {
		r.give(i)
		done++
		if done == want {
			return done
		}
		if i+1 == len(r.inUse) && !r.useNext() {
			return done // the last node gets only one task
		}
		current, next := &r.inUse[i], &r.inUse[i+1]
		switch {
		case next.compare(current) < 0:
			i++
		case current.capacity == 0:
			current.leftFull = true
			i++
		}
		r.p.fullNodes = filterCounts{}
	}
}

// roundRobin gives one task to each node in turn, in the order of the ranking, until all nodes are full.
func (r *leafPlacement) roundRobin(want int) (done int) {
	for i := range r.inUse {
		if !r.inUse[i].leftFull {
			r.ring = append(r.ring, int32(i))
		}
	}
	for len(r.ring) > 0 {
		nextRound := r.ring[:0]
		for _, i := range r.ring {
			if c := &r.inUse[i]; c.capacity == 0 {
				r.p.fullNodes[c.limitedBy]++ // to explain why tasks stay pending
				continue
			}
			nextRound = append(nextRound, i)
			r.p.fullNodes = filterCounts{}
			r.give(int(i))
			done++
			if done == want {
				return done
			}
		}
		r.ring = nextRound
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
