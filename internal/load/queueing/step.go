package queueing

import "cmp"

// This file advances the queueing model of simulated load by one second: it routes each service's requests to replicas,
// divides each node's CPUs among them, and sums up the results. Request counts are averages, not whole numbers.

// Service is a load with the replicas that get it.
type Service struct {
	Load *Load
	// Level is the value of the load's curve in this second.
	Level float64
	// LeastBusy sends requests to the replica with the most free capacity, as the proxy does. Otherwise the replicas
	// get them in turn.
	LeastBusy bool
	Replicas  []Replica
	// Lost is the queue of the replicas that have crashed since the last second, and Handed that of those that were
	// stopped. The first fails; the other replicas take over the second.
	Lost, Handed float64
}

// Second is what has become of a service's requests in one second.
type Second struct {
	// A request that will not be answered in time counts as failed when it arrives.
	Arrived, Answered, Failed float64
	// Queue is the number of requests that have or want a CPU at the end.
	Queue float64
	// Mean is the time of an answered request in seconds. P95 estimates the time that 95 % of them stay below.
	Mean, P95 float64
	// CPU is the cores that the replicas have used.
	CPU float64
	// Overloaded is set if more than 5 % of the requests have failed, or met a replica that was over 95 % busy.
	Overloaded bool
}

const (
	overloadedShare, overloadedFrom = 0.05, 0.95
	// tail is the 95th percentile of an exponential distribution with the mean 1.
	tail = 2.9957
)

// Step plays one second, changes the replicas, and returns the result of each service. nodes has their cores.
func Step(nodes []float64, services []Service) []Second {
	onNode := byNode(len(nodes), services)
	seconds := make([]Second, len(services))
	for i := range services {
		s := &services[i]
		seconds[i].Arrived, seconds[i].Failed = s.route(nodes, onNode)
	}
	for i, replicas := range onNode {
		share(nodes[i], replicas)
	}
	for i := range services {
		services[i].work(&seconds[i])
	}
	return seconds
}

// byNode returns the living replicas of each node.
func byNode(nodes int, services []Service) [][]*Replica {
	each := func(do func(*Replica)) {
		for _, s := range services {
			for i := range s.Replicas {
				if !s.Replicas[i].Dead {
					do(&s.Replicas[i])
				}
			}
		}
	}
	counts, total := make([]int, nodes), 0
	each(func(r *Replica) { counts[r.Node]++; total++ })
	onNode, all := make([][]*Replica, nodes), make([]*Replica, total)
	for i, n := range counts {
		onNode[i], all = all[:0:n], all[n:]
	}
	each(func(r *Replica) { onNode[r.Node] = append(onNode[r.Node], r) })
	return onNode
}

// route gives the living replicas their users or requests. It returns the requests that reach none, and those that fail
// for want of one.
func (s *Service) route(nodes []float64, onNode [][]*Replica) (astray, failed float64) {
	var living []*Replica
	failed = s.Lost
	for i := range s.Replicas {
		r := &s.Replicas[i]
		if r.Dead {
			failed += r.Queue
			*r = Replica{Node: r.Node, Limit: r.Limit, Dead: true}
			continue
		}
		cores := nodes[r.Node]
		r.mostFree = min(cores, cmp.Or(s.Load.Cores, cores))
		r.most = min(r.mostFree, cmp.Or(r.Limit, cores))
		r.Available = min(r.most, max(r.Available, cores/float64(len(onNode[r.Node])))) // a guess, until it is shared
		r.Users, r.Arrived, r.Failed = 0, 0, 0
		living = append(living, r)
	}
	for _, r := range living {
		r.Queue += s.Handed / float64(len(living))
	}
	switch {
	case len(living) == 0:
		astray, failed = s.Level, failed+s.Handed
	case s.LeastBusy: // the proxy tries another replica if one does not connect
		s.toLeastBusy(living)
	default:
		each := s.Level / float64(len(s.Replicas))
		astray = mul(each, float64(len(s.Replicas)-len(living)))
		for _, r := range living {
			s.give(r, each)
		}
	}
	if s.Load.Users {
		astray /= max(1, s.Load.Think.Seconds())
	}
	t := termsOf(s.Load)
	for _, r := range living {
		r.want(t)
	}
	return astray, failed + astray
}

func (s *Service) give(r *Replica, level float64) {
	if s.Load.Users {
		r.Users = level
	} else {
		r.Arrived = level
	}
}

// toLeastBusy gives all replicas the same work for each of their cores, as far as their queues allow.
func (s *Service) toLeastBusy(living []*Replica) {
	queueOf := func(r *Replica) float64 {
		if s.Load.Users { // those in the queue are among the users
			return 0
		}
		return r.Queue
	}
	for open := append([]*Replica(nil), living...); ; {
		work, cores := s.Level, 0.0
		for _, r := range open {
			work, cores = work+queueOf(r), cores+r.Available
		}
		before, kept := len(open), open[:0]
		for _, r := range open {
			level := mul(work/cores, r.Available) - queueOf(r)
			if s.give(r, max(0, level)); level >= 0 {
				kept = append(kept, r)
			}
		}
		if open = kept; len(open) == before || len(open) == 0 {
			return
		}
	}
}

// share sets the cores that each replica of a node can get. Spare cores go to all in proportion. On a full node, those
// that want little get it, and the others equal parts of the rest, as from the kernel.
func share(cores float64, replicas []*Replica) {
	wanted := 0.0
	for _, r := range replicas {
		wanted += r.wanted
	}
	fair, stretch := cores/float64(len(replicas)), 0.0
	if wanted > cores {
		fair = fairShare(cores, replicas)
	} else if wanted > 0 {
		stretch = cores / wanted
	}
	for _, r := range replicas {
		r.free = min(r.mostFree, max(fair, mul(stretch, r.wanted)))
		r.Available = min(r.most, r.free)
	}
}

// fairShare returns the most that a replica gets on a full node.
func fairShare(cores float64, replicas []*Replica) (fair float64) {
	for {
		left, hungry := cores, 0.0
		for _, r := range replicas {
			if r.wanted <= fair {
				left -= r.wanted
			} else {
				hungry++
			}
		}
		if hungry == 0 || left/hungry <= fair {
			return fair
		}
		fair = left / hungry
	}
}

// work plays the second at each replica, and adds up the results.
func (s *Service) work(sum *Second) {
	t, troubled := termsOf(s.Load), sum.Failed
	var times, squares float64
	for i := range s.Replicas {
		r := &s.Replicas[i]
		if r.Dead {
			continue
		}
		r.work(t)
		sum.Arrived, sum.Answered, sum.Failed = sum.Arrived+r.Arrived, sum.Answered+r.Answered, sum.Failed+r.Failed
		sum.Queue, sum.CPU = sum.Queue+r.Queue, sum.CPU+r.CPU
		if troubled += r.Failed; r.Busy() > overloadedFrom {
			troubled += r.Answered
		}
		times, squares = times+mul(r.Answered, r.Took), squares+mul(r.Answered, mul(r.Took, r.Took))
	}
	if wait := s.Load.Wait.Seconds(); times > 0 {
		// The slow replicas have most of the slow requests, so they count for more.
		sum.Mean, sum.P95 = wait+times/sum.Answered, wait+min(t.queueTimeout, mul(tail, squares/times))
	}
	sum.Overloaded = troubled > mul(overloadedShare, sum.Answered+sum.Failed)
}
