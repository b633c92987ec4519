package scheduler

// Optimization: most groups need only the few best nodes, so these are found one at a time, without sorting the
// cluster. The order is that of candidate.compareFully. A group is a number of identical tasks, and a leaf holds the
// nodes that agree in all labels of the placement preferences (tree.go). A member is a node of the leaf that is ready
// and meets the placement rules of the task. Each round yields the members that run one particular number of the
// service's tasks.

// ranker finds the members of a leaf that pass all filters, best first, by their state before the group was placed. It
// searches no further than it is asked to.
//
// Members without recent failures come first, by the number of the service's tasks that they run. Those without any are
// found by walking the leaf from the least loaded node on. Those with some are few. If the service runs nearly
// everywhere, they are found by walking the leaf again for each number of tasks. Nodes on which the service has failed
// too often come last.
type ranker struct {
	p    *groupPlacement
	leaf *leaf

	// rounds has the numbers of the service's tasks to walk the leaf for, ascending; at is the index of the present
	// one.
	rounds []int32
	at     int
	walk   cursor
	// sorted has candidates that were collected without walking: the nodes of one round, those with tasks of the
	// service, or those with failures.
	sorted candidateHeap
	// withService and failing are moved to sorted after the last round.
	withService, failing candidateHeap
}

// maxRounds is the number of rounds from which on it is cheaper to collect all nodes with tasks and sort them.
const maxRounds = 8

// collectRatio is how many members there must be for each node of a round to collect the nodes instead of walking the
// leaf.
const collectRatio = 16

// start prepares the search. withService and failing must have been filled before.
func (s *ranker) start() {
	s.rounds, s.at = append(s.rounds[:0], 0), 0
	if s.p.pack {
		s.startPacking()
		return
	}
	if svc := s.p.service; svc != nil && svc.dense != nil {
		for n, nodes := range svc.histogram {
			if nodes > 0 {
				s.rounds = append(s.rounds, int32(n))
			}
		}
		if len(s.rounds) > maxRounds {
			s.rounds = s.rounds[:1]
			s.collectWithService()
		}
	}
	s.startRound()
}

// collectWithService collects the leaf's nodes that run tasks of the service.
func (s *ranker) collectWithService() {
	for c := (cursor{leaf: s.leaf}); ; {
		nd := c.next()
		if nd == nil {
			break
		}
		if n := s.p.service.count(nd.num); n > 0 && s.p.failing[nd.num] == 0 {
			s.withService = append(s.withService, candidate{node: nd, service: n, total: nd.active})
		}
	}
}

// startRound begins the present round.
func (s *ranker) startRound() {
	s.walk = cursor{leaf: s.leaf}
	svc, n := s.p.service, s.rounds[s.at]
	if svc == nil || svc.dense == nil || s.p.eligible.root.leaf == nil {
		return
	}
	nodes := len(s.p.a.order) - svc.nodes
	if n > 0 {
		nodes = int(svc.histogram[n])
	}
	if nodes*collectRatio > len(s.leaf.nodes) {
		return
	}
	s.walk.leaf = nil
	svc.grow(len(s.p.a.byNumber))
	for num, count := range svc.dense {
		if count != n { // true of most nodes, so it is checked before the node is loaded
			continue
		}
		nd := s.p.a.byNumber[num]
		if nd == nil {
			continue
		}
		if s.p.eligible.positions[num].member() && s.p.failing[nd.num] == 0 {
			s.sorted = append(s.sorted, candidate{node: nd, service: n, total: nd.active})
		}
	}
	s.sorted.init()
}

// step returns the next member, which later filters may still exclude. It returns false at the end. The candidate has
// no node if this step found none.
func (s *ranker) step() (candidate, bool) {
	switch {
	case len(s.sorted) > 0:
		return s.sorted.pop(), true
	case s.walk.leaf != nil:
		if nd := s.walk.next(); nd == nil {
			s.walk.leaf = nil
		} else if n := s.rounds[s.at]; s.p.service.count(nd.num) == n && s.p.failing[nd.num] == 0 {
			return candidate{node: nd, service: n, total: nd.active}, true
		}
		return candidate{}, true
	case s.at+1 < len(s.rounds):
		s.at++
		s.startRound()
		return candidate{}, true
	case len(s.withService) > 0:
		s.sorted, s.withService = s.withService, nil
	case len(s.failing) > 0:
		s.sorted, s.failing = s.failing, nil
	default:
		return candidate{}, false
	}
	s.sorted.init()
	return candidate{}, true
}

// next returns the next candidate. It looks at up to limit nodes.
func (s *ranker) next(limit int) (candidate, bool) {
	for ; limit > 0; limit-- {
		c, ok := s.step()
		if !ok {
			break
		}
		if c.node == nil {
			continue
		}
		s.p.examined++
		if c.capacity, c.limitedBy = s.p.capacity(c.node, c.service); c.capacity > 0 {
			return c, true
		}
		s.p.rejected[c.limitedBy]++
	}
	return candidate{}, false
}

// candidateHeap is a heap of candidates, best first, whose capacity has not been computed yet.
type candidateHeap []candidate

func (h candidateHeap) init() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h candidateHeap) down(i int) {
	for {
		best, l, r := i, 2*i+1, 2*i+2
		if l < len(h) && h[l].compareFully(&h[best]) < 0 {
			best = l
		}
		if r < len(h) && h[r].compareFully(&h[best]) < 0 {
			best = r
		}
		if best == i {
			return
		}
		h[i], h[best] = h[best], h[i]
		i = best
	}
}

func (h *candidateHeap) pop() candidate {
	old := *h
	top := old[0]
	old[0] = old[len(old)-1]
	*h = old[:len(old)-1]
	h.down(0)
	return top
}

// prepare counts the service's tasks in each branch, and tells the rankers which nodes rank lower than their load says:
// those with tasks or recent failures of the service.
func (p *groupPlacement) prepare() {
	root := &p.eligible.root
	dense := p.service != nil && p.service.dense != nil
	if root.leaf == nil || !dense {
		root.reset()
		p.service.each(func(num, count int32) {
			at := p.eligible.position(num)
			if at.leaf == nil {
				return // the node was removed
			}
			at.leaf.tasks += int(count)
			if !dense && at.fails == filterNone && p.failing[num] == 0 {
				nd := p.a.byNumber[num]
				s := &p.placementOn(at.leaf).ranker
				s.withService = append(s.withService, candidate{node: nd, service: count, total: nd.active})
			}
		})
		root.sum()
	}
	for num, n := range p.failing {
		if at := p.eligible.position(num); at.member() {
			nd := p.a.byNumber[num]
			s := &p.placementOn(at.leaf).ranker
			s.failing = append(s.failing,
				candidate{node: nd, failures: n, service: p.service.count(num), total: nd.active})
		}
	}
}
