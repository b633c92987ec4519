package bottleneck

import (
	"cmp"
	"maps"
	"slices"
)

// This file estimates whether a change would reach spare capacity, by how much of the demand the replicas could serve.
// A cap hides the demand, so a change counts only if it helps at each demand that fits the samples.

// systemShare is the part of a busy node that the kernel and the daemons may need to serve its replicas.
const systemShare = 0.25

// share is the part of a service on one node.
type share struct {
	replicas int
	// cores is what the node has for the service. others is what other programs use, and would have to share.
	cores, others float64
	eligible      bool
}

// shares has the nodes that run the service or may do so, the smallest first.
func (f *metrics) shares() (all []share) {
	nodes := maps.Clone(f.nodes)
	for id, use := range f.eligible {
		nodes[id] = cmp.Or(nodes[id], &node{Node: use})
	}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[id]
		_, eligible := f.eligible[id]
		programs := max(n.ReplicaCPU.Or(0), n.Busy.Or(0)-n.Steal.Or(0)-systemShare*n.CPUs.Or(0))
		s := share{
			replicas: n.replicas, eligible: eligible,
			cores: n.own + max(0, n.CPUs.Or(0)-n.Busy.Or(0)), others: max(0, programs-n.own),
		}
		if n.replicas == 0 { // the kernel would give a first one some of the others' time
			s.cores = max(s.cores, s.others/4)
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b share) int { return cmp.Compare(a.cores, b.cores) })
	return all
}

// served returns the cores of a demand that replicas serve if each can use some.
func (f *metrics) served(shares []share, each, demand float64) (cores float64) {
	replicas := 0
	for _, s := range shares {
		replicas += s.replicas
	}
	for _, s := range shares {
		offered := demand * float64(s.replicas) / float64(replicas)
		if f.proxied() { // requests go where capacity is free
			offered = demand
		}
		cores += min(s.cores, each*float64(s.replicas), offered)
	}
	return min(cores, demand)
}

// demands returns demands in cores that fit the samples. They are raised a little: the queue of a replica that is
// almost at its cap responds to capacity as if it were beyond.
func (f *metrics) demands(top replica) []float64 {
	n := float64(len(f.replicas))
	least := max(top.cpu/min(1, top.busy), highest(f.replicas, cpuOf).cpu) * n
	if f.proxied() {
		least = sum(f.replicas, cpuOf) / min(1, top.busy)
	} else if free, _ := f.where(func(r replica) bool { return r.cap == "" }); len(free) > 0 {
		return []float64{1.05 * max(least, mean(free, cpuOf)*n)} // they show what each replica is offered
	}
	return []float64{1.05 * least, 1.3 * least, 2 * least, 4 * least}
}

// helps reports whether a change serves clearly more, or leaves clearly less waiting, at each demand. factor
// multiplies the cores that a replica can use.
func (f *metrics) helps(top replica, before, after []share, factor float64) bool {
	// A full node hides how many cores a replica could use.
	bounds := []float64{top.cpu / min(1, top.busy)}
	if limit := top.limit(); top.cap == NodesFull {
		bounds = []float64{min(max(1, highest(f.replicas, cpuOf).cpu), limit), limit}
	}
	for _, each := range bounds {
		for _, demand := range f.demands(top) {
			old, served := f.served(before, each, demand), f.served(after, factor*each, demand)
			if served < 1.15*old && demand-served >= (demand-old)/2 {
				return false
			}
		}
	}
	return true
}

// replicasThatHelp returns a number of replicas that would help, or 0. It prefers twice as many, or somewhat fewer that
// spread evenly. Like the scheduler, it fills the nodes with the fewest replicas first. Of those, it assumes the worst.
func (f *metrics) replicasThatHelp(top replica, before []share) (found int) {
	after, replicas, goal := slices.Clone(before), len(f.replicas), 2*len(f.replicas)
	try := func() {
		if replicas > len(f.replicas) && f.helps(top, before, after, 1) {
			found = replicas
		}
	}
	for level := 1; len(f.eligible) > 0; level++ {
		for i := range after {
			if s := &after[i]; s.eligible && s.replicas < level {
				s.replicas, replicas = s.replicas+1, replicas+1
			}
			if replicas < goal {
				continue
			}
			// In a large cluster, the first new replicas may all land on the few busy nodes.
			if try(); found > 0 || 2*goal > len(f.eligible) {
				return found
			}
			goal *= 2
		}
		try()
	}
	return 0
}

// exhausted reports whether the service uses all that its eligible nodes have, so that no placement would serve more.
func (f *metrics) exhausted(shares []share) bool {
	capacity := 0.0
	for _, s := range shares {
		capacity += s.cores + s.others
	}
	return capacity <= 1.03*sum(f.replicas, cpuOf)
}
