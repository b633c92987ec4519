package scheduler

import "slices"

// taskCounts counts the active tasks of one service on every node, by node number. Most services run on few nodes; for
// them a sorted list is small and fast. For a service that runs on many nodes it uses an array, and also counts how
// many nodes have how many tasks, which finds the least used nodes without sorting.
type taskCounts struct {
	few   []nodeCount // by node number; empty if many is used
	many  []int32
	nodes int // nodes with tasks
	// having[n] is the number of nodes with n tasks, for n >= 1. It is used together with many only.
	having []int32
}

type nodeCount struct{ num, count int32 }

// denseFrom returns the number of nodes from which on the array is better, for that many node numbers.
func denseFrom(numbers int) int { return max(32, numbers/16) }

// find returns the index of the node in the list.
func (s *taskCounts) find(num int32) (int, bool) {
	lo, hi := 0, len(s.few)
	for lo < hi {
		if mid := (lo + hi) / 2; s.few[mid].num < num {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(s.few) && s.few[lo].num == num
}

func (s *taskCounts) count(num int32) int32 {
	switch {
	case s == nil:
		return 0
	case s.many != nil:
		if int(num) < len(s.many) {
			return s.many[num]
		}
		return 0
	}
	if i, found := s.find(num); found {
		return s.few[i].count
	}
	return 0
}

// add changes the count of a node. numbers is how many node numbers exist.
func (s *taskCounts) add(num, delta int32, numbers int) {
	if s.many != nil {
		s.addMany(num, delta)
		return
	}
	i, found := s.find(num)
	switch {
	case !found:
		s.few = slices.Insert(s.few, i, nodeCount{num, delta})
		s.nodes++
	case s.few[i].count+delta == 0:
		s.few = slices.Delete(s.few, i, i+1)
		s.nodes--
	default:
		s.few[i].count += delta
	}
	if s.nodes > denseFrom(numbers) {
		few := s.few
		s.few, s.many, s.nodes = nil, make([]int32, numbers), 0
		for _, c := range few {
			s.addMany(c.num, c.count)
		}
	}
}

func (s *taskCounts) addMany(num, delta int32) {
	s.grow(int(num) + 1)
	before := s.many[num]
	after := before + delta
	s.many[num] = after
	if before > 0 {
		s.having[before]--
		s.nodes--
	}
	if after > 0 {
		for int(after) >= len(s.having) {
			s.having = append(s.having, 0)
		}
		s.having[after]++
		s.nodes++
	}
}

// grow makes the array large enough for that many node numbers.
func (s *taskCounts) grow(numbers int) {
	for len(s.many) < numbers {
		s.many = append(s.many, 0)
	}
}

// each calls f for every node that runs tasks of the service.
func (s *taskCounts) each(f func(num, count int32)) {
	if s == nil {
		return
	}
	for _, c := range s.few {
		f(c.num, c.count)
	}
	for num, n := range s.many {
		if n != 0 {
			f(int32(num), n)
		}
	}
}
