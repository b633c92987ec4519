// Package bottleneck diagnoses what limits a slow service, from the metrics of its replicas and their nodes. It has no
// I/O, clock or goroutines: [Gather] copies the samples, and [Of] returns the diagnosis, a [usage.Verdict].
// The rules share two pieces of evidence: where requests wait (waiting.go), and whether a change would reach spare
// capacity (capacity.go). docs/monitoring.md describes them, and package simload tests that their advice comes true.
package bottleneck

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// The codes of bottlenecks, which docs/monitoring.md explains. Programs compare them, so they never change.
const (
	NodesFull      = "nodes-full"
	Throttled      = "throttled"
	SingleThreaded = "single-threaded"
	Uneven         = "uneven"
	Waiting        = "waiting"
	Memory         = "memory"
	Idle           = "idle"
	Unknown        = "unknown"
)

const (
	// window is the time over which samples are averaged.
	window = 10 * time.Second
	// A diagnosis counts when it has held for steadySteps periods in a row. Until then the one before it stays, for at
	// most maxSteps periods.
	steadySteps = 4
	maxSteps    = 20
)

// Input is what is known about one service.
type Input struct {
	Now time.Time
	// Period is the time between two samples.
	Period time.Duration
	// Replicas are the running ones.
	Replicas []Replica
	// Nodes has the nodes of the replicas, by id.
	Nodes map[string]Node
	// Eligible has the recent usage of the nodes that may get a new replica, by id. It is set only if CPUs are busy.
	Eligible map[string]usage.Node
	// Volume names a local volume that binds the replicas to their nodes.
	Volume string
	// Killed counts the tasks that were recently OOM-killed.
	Killed int
	// LackMemory names the nodes of the replicas that lack memory, and those that have recently killed one for it.
	LackMemory []string
}

// Replica has the samples of a task, the oldest first.
type Replica struct {
	NodeID  string
	Started time.Time
	Samples []usage.Point[usage.Replica]
}

// Node has the samples of a node, the oldest first.
type Node struct {
	Name    string
	Samples []usage.Point[usage.Node]
}

// window returns the time over which samples are averaged, and how many of them are enough.
func (in *Input) window() (span time.Duration, enough int) {
	if in.Period <= time.Second {
		return window, 5
	}
	return max(window, 3*in.Period), 2
}

// Of returns the diagnosis. A service at the threshold between two diagnoses keeps the one that it had.
func Of(in Input) usage.Verdict {
	present, diagnosed := in.at(in.Now)
	if len(in.LackMemory) > 0 && present.Code != Memory { // it also keeps CPUs busy, and lets requests wait
		return nodesLackMemory(in.LackMemory)
	}
	// Lack of memory is urgent. With longer periods, single samples are means already.
	if !diagnosed || present.Code == Memory || in.Period > time.Second {
		return present
	}
	newest := map[string]usage.Verdict{present.Code: present}
	last, run := present.Code, 1
	for step := 1; step < maxSteps; step++ {
		v, diagnosed := in.at(in.Now.Add(-time.Duration(step) * time.Second))
		if !diagnosed {
			break
		}
		if _, seen := newest[v.Code]; !seen {
			newest[v.Code] = v
		}
		if v.Code != last {
			last, run = v.Code, 0
		}
		if run++; run == steadySteps {
			return newest[last]
		}
	}
	if _, enough := in.at(in.Now.Add(-maxSteps * time.Second)); enough && len(newest) > 1 {
		return unknown("the load changes too fast to identify a bottleneck", "")
	}
	return present // the replicas are new, and have had no steady diagnosis yet
}

// Starved reports whether most replicas lack CPU time on full nodes, by the last seconds alone. If no node that may get
// a new replica has any to spare either, noCPU describes the nodes.
func Starved(in Input) (starved bool, noCPU string) {
	f := in.metrics(in.Now)
	if _, lacks := f.tooFewSamples(); lacks {
		return false, ""
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(in.Eligible)), hasFreeCPU) {
		_, starved = f.where(func(r replica) bool { return r.cap == NodesFull })
		return starved, ""
	}
	onFull, starved := f.where(func(r replica) bool {
		hasSmallLimit := r.cap == Throttled && r.node.ownShare() < 0.25
		return r.cap != "" && full(r.node.Node) && !hasSmallLimit
	})
	if starved {
		noCPU = f.describeNodes(onFull)
	}
	return starved, noCPU
}

// at returns the diagnosis of the window that ends at a time, and whether there are enough samples for one.
func (in *Input) at(end time.Time) (v usage.Verdict, diagnosed bool) {
	f := in.metrics(end)
	if in.Killed > 0 {
		return killed(in.Killed), true
	}
	if v, lacks := f.tooFewSamples(); lacks {
		return v, false
	}
	rules := []func() (usage.Verdict, bool){
		f.memory, f.uneven, f.lackOfCPU, f.mayLackCPU, f.requestsWait, f.requestsFail, f.pending, f.unseen,
	}
	for _, rule := range rules {
		if v, ok := rule(); ok {
			return f.withUnknown(f.withRequests(v)), true
		}
	}
	return f.withUnknown(f.withRequests(f.idle())), true
}

// Sentence returns a diagnosis as one line for people.
func Sentence(v usage.Verdict) string {
	if v.Advice == "" {
		return v.Text
	}
	return v.Text + "; " + v.Advice
}
