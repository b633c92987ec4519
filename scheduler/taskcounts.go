package scheduler

import "slices"

// taskCounts counts the active tasks of one service on every node, by node number. Most services run on few nodes; for
// them a sorted list is small and fast. For a service that runs on many nodes it uses an array, and also counts how
// many nodes have how many tasks, which finds the least used nodes without sorting.
type taskCounts struct {
	sparse []nodeCount // by node number; empty if dense is used
	dense  []int32     // indexed by node number; nil if sparse is used
	nodes  int         // nodes with tasks
	// histogram[n] is the number of nodes with n tasks, for n >= 1. It is used together with dense only.
	histogram []int32
}

type nodeCount struct{ num, count int32 }

// denseFrom returns the number of nodes from which on the array is better, for that many node numbers.
func denseFrom(numbers int) int { return max(32, numbers/16) }

// find returns the index of the node in the list.
func (s *taskCounts) find(num int32) (int, bool) {
	lo, hi := 0, len(s.sparse)
	for lo < hi {
		if mid := (lo + hi) / 2; s.sparse[mid].num < num {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(s.sparse) && s.sparse[lo].num == num
}

func (s *taskCounts) count(num int32) int32 {
	switch {
	case s == nil:
		return 0
	case s.dense != nil:
		if int(num) < len(s.dense) {
			return s.dense[num]
		}
		return 0
	}
	if i, found := s.find(num); found {
		return s.sparse[i].count
	}
	return 0
}

// add changes the count of a node. numbers is how many node numbers exist.
func (s *taskCounts) add(num, delta int32, numbers int) {
	if s.dense != nil {
		s.addDense(num, delta)
		return
	}
	i, found := s.find(num)
	switch {
	case !found:
		s.sparse = slices.Insert(s.sparse, i, nodeCount{num, delta})
		s.nodes++
	case s.sparse[i].count+delta == 0:
		s.sparse = slices.Delete(s.sparse, i, i+1)
		s.nodes--
	default:
		s.sparse[i].count += delta
	}
	if s.nodes > denseFrom(numbers) {
		sparse := s.sparse
		s.sparse, s.dense, s.nodes = nil, make([]int32, numbers), 0
		for _, c := range sparse {
			s.addDense(c.num, c.count)
		}
	}
}

func (s *taskCounts) addDense(num, delta int32) {
	s.grow(int(num) + 1)
	before := s.dense[num]
	after := before + delta
	s.dense[num] = after
	if before > 0 {
		s.histogram[before]--
		s.nodes--
	}
	if after > 0 {
		for int(after) >= len(s.histogram) {
			s.histogram = append(s.histogram, 0)
		}
		s.histogram[after]++
		s.nodes++
	}
}

// grow makes the array large enough for that many node numbers.
func (s *taskCounts) grow(numbers int) {
	for len(s.dense) < numbers {
		s.dense = append(s.dense, 0)
	}
}

// each calls f for every node that runs tasks of the service.
func (s *taskCounts) each(f func(num, count int32)) {
	if s == nil {
		return
	}
	for _, c := range s.sparse {
		f(c.num, c.count)
	}
	for num, n := range s.dense {
		if n != 0 {
			f(int32(num), n)
		}
	}
}
