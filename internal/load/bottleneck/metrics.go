package bottleneck

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// metrics holds a service's samples, averaged over one window. It is the evidence that all rules share.
type metrics struct {
	replicas []replica
	total    usage.Replica
	// unsampled counts the replicas that should have samples but have too few. justStarted counts those that are too
	// new to have enough.
	unsampled, justStarted int
	// nodes has those of the replicas, by id.
	nodes    map[string]*node
	eligible map[string]usage.Node
	volume   string
}

// replica has the means of a replica and of its node.
type replica struct {
	usage.Replica
	samples []usage.Point[usage.Replica]
	node    *node
	// cpu is in cores. waiting is the number of requests that have no response yet.
	cpu, waiting float64
	// cap is the code of what caps its CPU usage, if anything does, and busy the share of that cap in use.
	cap  string
	busy float64
}

type node struct {
	usage.Node
	name string
	// own is the CPU usage of this service's replicas on the node.
	own      float64
	replicas int
}

// within returns the samples after from, up to and including to.
func within[S usage.Sample](all []usage.Point[S], from, to time.Time) []usage.Point[S] {
	firstAfter := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(all, t, func(p usage.Point[S], t time.Time) int {
			if p.Time.After(t) {
				return 1
			}
			return -1
		})
		return i
	}
	return all[firstAfter(from):firstAfter(to)]
}

func (in *Input) metrics(end time.Time) *metrics {
	span, enough := in.window()
	from := end.Add(-span)
	f := &metrics{nodes: map[string]*node{}, eligible: in.Eligible, volume: in.Volume}
	// What a node did before its replicas ran says nothing about them.
	first := make(map[string]time.Time, len(in.Nodes))
	for _, r := range in.Replicas {
		samples := within(r.Samples, from, end)
		i := slices.IndexFunc(samples, func(p usage.Point[usage.Replica]) bool { return p.Use.CPU.Known() })
		if t, seen := first[r.NodeID]; i >= 0 && (!seen || samples[i].Time.Before(t)) {
			first[r.NodeID] = samples[i].Time
		}
	}
	nodes := make(map[string]*node, len(in.Nodes))
	for id, t := range first {
		n := in.Nodes[id]
		nodes[id] = &node{Node: usage.Mean(within(n.Samples, t.Add(-1), end)), name: n.Name}
	}
	var means, failing []usage.Replica
	for _, r := range in.Replicas {
		samples := within(r.Samples, from, end)
		mean, n := usage.Mean(samples), nodes[r.NodeID]
		switch {
		case len(samples) >= enough && mean.CPU.Known() && n != nil && n.Busy.Per(n.CPUs).Known():
			n.own, n.replicas, f.nodes[r.NodeID] = n.own+mean.CPU.Or(0), n.replicas+1, n
			means = append(means, mean)
			f.replicas = append(f.replicas, replica{
				Replica: mean, samples: samples, node: n, cpu: mean.CPU.Or(0), waiting: waitingAt(mean),
			})
			continue
		case r.Started.After(from):
			f.justStarted++
		default:
			f.unsampled++
		}
		if mean.Errors.Or(0) > 0 {
			failing = append(failing, mean)
		}
	}
	for i := range f.replicas {
		r := &f.replicas[i]
		r.cap, r.busy = r.findCap()
	}
	f.total = usage.Sum(means)
	if len(failing) > 0 { // a replica that is too new to be evaluated must not hide its errors
		all := usage.Sum(append(means, failing...))
		f.total.Requests, f.total.Errors, f.total.RequestMillis = all.Requests, all.Errors, all.RequestMillis
	}
	return f
}

// where returns the replicas that satisfy a predicate, and whether they are at least half of all.
func (f *metrics) where(is func(replica) bool) (found []replica, most bool) {
	for _, r := range f.replicas {
		if is(r) {
			found = append(found, r)
		}
	}
	return found, 2*len(found) >= len(f.replicas)
}

// sum returns the sum of a metric of replicas.
func sum(replicas []replica, of func(replica) float64) (total float64) {
	for _, r := range replicas {
		total += of(r)
	}
	return total
}

func mean(replicas []replica, of func(replica) float64) float64 {
	return sum(replicas, of) / float64(len(replicas))
}

// highest returns the first replica with the highest value of a metric.
func highest(replicas []replica, of func(replica) float64) replica {
	return slices.MaxFunc(replicas, func(a, b replica) int { return cmp.Compare(of(a), of(b)) })
}

// median returns the median of a metric of the replica's samples.
func (r replica) median(of func(usage.Replica) float64) float64 {
	values := make([]float64, len(r.samples))
	for i, p := range r.samples {
		values[i] = of(p.Use)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// latest returns the replica's last sample.
func (r replica) latest() usage.Replica { return r.samples[len(r.samples)-1].Use }

// limit returns the replica's CPU limit, or more cores than any node has.
func (r replica) limit() float64 { return cmp.Or(r.CPULimit.Or(0), 1e6) }

func cpuOf(r replica) float64     { return r.cpu }
func waitingOf(r replica) float64 { return r.waiting }

// busy returns the share of the node's capacity that is in use.
func (n *node) busy() float64 { return n.Busy.Per(n.CPUs).Or(0) }

// ownShare returns the share of the node's capacity that the service uses.
func (n *node) ownShare() float64 { return n.own / n.CPUs.Or(1) }
