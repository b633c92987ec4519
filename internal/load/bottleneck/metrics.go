package bottleneck

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// metrics holds a service's samples, averaged over one window. It is the input of the rules in rules.go.
type metrics struct {
	replicas []replica
	total    usage.Replica
	// unsampled counts the replicas that should have samples but have too few. justStarted counts those that are too
	// new to have enough.
	unsampled, justStarted int
	freeNodes              []string
	volume                 string
}

// replica has the means of a replica and of its node.
type replica struct {
	usage.Replica
	samples []usage.Point[usage.Replica]
	cpu     float64
	node    *node
}

type node struct {
	usage.Node
	name string
	// own is the CPU usage of this service on the node.
	own float64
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
	f := &metrics{freeNodes: in.FreeNodes, volume: in.Volume}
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
			n.own += mean.CPU.Or(0)
			means = append(means, mean)
			f.replicas = append(f.replicas, replica{mean, samples, mean.CPU.Or(0), n})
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

// mean returns the mean of a metric of replicas.
func mean(replicas []replica, of func(replica) float64) (sum float64) {
	for _, r := range replicas {
		sum += of(r)
	}
	return sum / float64(len(replicas))
}

// latest returns the replica's last sample.
func (r replica) latest() usage.Replica { return r.samples[len(r.samples)-1].Use }

func cpuOf(r replica) float64 { return r.cpu }

// fullFrom is the CPU utilization from which a node counts as full.
const fullFrom = 0.9

func full(n usage.Node) bool { return n.Busy.Per(n.CPUs).Or(0) >= fullFrom }

// atLimit reports whether the replica's own CPU limit holds it back. A request that needs more than one period's quota
// is throttled even in a quiet replica, so the throttled share alone does not tell.
func (r replica) atLimit() bool {
	used := r.CPU.Per(r.CPULimit).Or(0)
	if throttled, known := r.Throttled.Get(); known {
		return used >= 0.8 && throttled >= 0.25
	}
	return used >= 0.9
}

// ProbeRate is the most new connections in a second that may be a replica's own health checks, and not clients.
const ProbeRate = 1.5

// oneCore is the use from which a thread counts as always running.
const oneCore = 0.85

// onOneCore reports whether the replica uses one core all the time, and never more.
func (r replica) onOneCore() bool {
	more := func(p usage.Point[usage.Replica]) bool { return p.Use.CPU.Or(0) > 1.3 }
	// A thread that shares its core for moments is still busy all the time.
	busy := r.cpu >= oneCore || r.cpu >= 0.7 && r.cpu+r.Waiting.Or(0) >= 0.95
	return busy && r.cpu <= 1.15 && !slices.ContainsFunc(r.samples, more)
}

// mostlyWaitsForCPU reports whether the replica waits for a CPU at least half of the time. Its CPU usage then shows
// what it gets, not what it needs.
func (r replica) mostlyWaitsForCPU() bool { return r.Waiting.Or(0) >= 0.5 }

// waitsForCPU reports whether the replica often gets no CPU when it has work. Its node need not be full for that: it
// may share a machine with others, a limit may cover several containers, or it may be bound to some of the cores.
func (r replica) waitsForCPU() bool {
	waiting := r.Waiting.Or(0)
	// The kernel averages pressure over CPUs, so usage and waiting of a thread that is always ready can be far below 1.
	hasWork := r.cpu+waiting >= 0.8 || r.Unanswered.Or(0) >= 1
	waitsWithWork := waiting >= 0.25 && hasWork
	return r.mostlyWaitsForCPU() || waitsWithWork
}

// starved reports whether the replica would use more CPU time than its full node gives it.
func (r replica) starved() bool {
	share := r.node.own / r.node.CPUs.Or(1)
	waiting, known := r.Waiting.Get()
	switch {
	case !full(r.node.Node):
		return false
	case r.atLimit() || !known: // pressure also rises at the replica's own limit
		return share >= 0.25 || !r.atLimit() && r.cpu >= oneCore
	}
	// A quiet replica waits too, for the little that it needs.
	busyAndWaiting := r.cpu >= 0.02 && waiting >= 0.2 && r.cpu+waiting >= 0.5
	return share >= 0.5 || r.cpu >= oneCore || busyAndWaiting || r.mostlyWaitsForCPU()
}
