package bottleneck

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file diagnoses a service that lacks CPU time. The code names what caps the replica at which most requests wait.
// The advice has only the changes that capacity.go expects to help.

const (
	// fullFrom is the CPU utilization from which a node counts as full.
	fullFrom = 0.9
	// targetUtilization is the CPU utilization that nodes should have after machines were added.
	targetUtilization = 0.7
)

func full(n usage.Node) bool { return n.Busy.Per(n.CPUs).Or(0) >= fullFrom }

// findCap returns the code of what caps the replica's CPU usage, if anything does, and the share of that cap in use.
func (r replica) findCap() (code string, busy float64) {
	used, waiting := r.CPU.Per(r.CPULimit).Or(0), r.Waiting.Or(0)
	// A request that needs more than one period's quota is throttled even in a quiet replica.
	atLimit := used >= 0.8 && r.Throttled.Or(0) >= 0.25
	if !r.Throttled.Known() {
		atLimit = used >= 0.9
	}
	if atLimit {
		return Throttled, used
	}
	// A quiet replica waits too, for the little that it needs.
	busyAndWaiting := r.cpu >= 0.02 && waiting >= 0.2 && r.cpu+waiting >= 0.5
	starved := waiting >= 0.5 || busyAndWaiting
	fillsIt := r.node.ownShare() >= 0.5 && waiting >= min(r.cpu/2, 0.1)
	if !r.Waiting.Known() { // the kernel reports no CPU pressure
		fillsIt = r.node.ownShare() >= 0.25 || r.cpu >= 0.25
	}
	if wantsMore := starved || fillsIt; wantsMore && full(r.node.Node) {
		return NodesFull, r.node.busy()
	}
	// Usage follows the arrival of requests, unless the program's threads run all the time. A thread that shares its
	// core for moments still does, and medians ignore a pause or a garbage collection.
	ready := func(p usage.Replica) float64 { return p.CPU.Or(0) + p.Waiting.Or(0) }
	middle := r.median(ready)
	cores := max(1, math.Round(middle))
	scatter := r.median(func(p usage.Replica) float64 { return math.Abs(ready(p) - middle) })
	if math.Abs(middle-cores) <= 0.15 && scatter <= 0.025*math.Sqrt(cores) && r.cpu >= 0.7*cores {
		return SingleThreaded, middle / cores
	}
	return "", 0
}

// queues reports whether a replica has more work than it can run at once. That is assumed if requests cannot be seen.
// CPU pressure shows it too, but a limit below one core causes pressure even for a single request.
func (r replica) queues() bool {
	unseen := r.OpenConnections.Or(0) == 0 || !r.Unanswered.Known()
	underPressure := r.cap == NodesFull && r.limit() >= 1
	return unseen || underPressure || r.waiting >= 1.5*max(1, r.cpu)
}

// lacksCPU needs a queue at a program's cap: usage alone cannot tell one thread from many that happen to use one core.
func (r replica) lacksCPU() bool { return r.cap == Throttled || r.cap != "" && r.queues() }

func (f *metrics) lackOfCPU() (usage.Verdict, bool) {
	capped, most := f.where(replica.lacksCPU)
	if holdUp := sum(capped, waitingOf); !most && holdUp < max(3, sum(f.replicas, waitingOf)/2) {
		return usage.Verdict{}, false
	}
	top := highest(capped, waitingOf)
	alike, _ := f.where(func(r replica) bool { return r.lacksCPU() && r.cap == top.cap })
	shares := f.shares()
	v := usage.Verdict{Code: top.cap, Text: f.describeCap(alike), Advice: strings.Join(f.remedies(top, shares), ", or ")}
	if v.Advice == "" {
		if !top.queues() { // further replicas would have nothing to take over
			return usage.Verdict{}, false
		}
		if onFull, _ := f.where(func(r replica) bool { return r.lacksCPU() && full(r.node.Node) }); full(top.node.Node) {
			v.Code, v.Text = NodesFull, f.describeNodes(onFull)
		}
		v.Advice = f.lastResort(top)
		if v.Futile = f.exhausted(shares); v.Futile {
			v.Advice = "more replicas will not help: " + v.Advice
		}
	}
	if f.volume != "" {
		v.Advice += " (a new replica would lack the data in the local volume " + f.volume + ")"
	}
	if !top.explainsWaiting() {
		v.Advice += ", unless requests mostly wait for a dependency"
	}
	return v, true
}

// explainsWaiting reports whether a capped replica's requests mostly wait for a CPU. Below the cap, that queue is
// short.
func (r replica) explainsWaiting() bool {
	queue := r.busy / (1 - r.busy)
	if r.cap == NodesFull {
		queue *= r.cpu / r.node.Busy.Or(1)
	}
	// Requests that wait for a thread cause no CPU pressure.
	pressed := r.cap == SingleThreaded || r.Waiting.Or(1) >= 0.15*min(1, r.waiting)
	return pressed && (r.busy >= 0.995 || r.waiting <= 1.5*queue)
}

// remedies returns what helps without new machines.
func (f *metrics) remedies(top replica, shares []share) (all []string) {
	// A throttled program can use the rest of a core. A small limit takes little from other work that fills its node.
	higher := min(2, max(1.25, math.Floor(top.limit()+1)/top.limit()))
	if top.cap == Throttled && (f.helps(top, shares, shares, higher) || top.node.ownShare() < 0.25) {
		all = append(all, "raise it with --limit-cpu")
	}
	if replicas := f.replicasThatHelp(top, shares); replicas > 0 && top.queues() && f.volume == "" {
		all = append(all, fmt.Sprintf("add replicas, for example %d in all%s", replicas, f.reconnect()))
	}
	return all
}

// reconnect returns what else must happen for new replicas to get load.
func (f *metrics) reconnect() string {
	if _, most := f.where(replica.keepsGettingConnections); most || f.proxied() || f.total.Clients().Or(0) == 0 {
		return ""
	}
	return ", and make clients reconnect"
}

// lastResort returns what helps if neither replicas nor a higher limit do.
func (f *metrics) lastResort(top replica) string {
	switch scales := f.volume == "" && f.eligible != nil; {
	case !scales && !full(top.node.Node):
		return "let the program use more cores"
	case f.volume != "":
		return "move it or other services, or use a larger machine"
	}
	// All nodes of the service count, since a published port gives each replica the same share of the load.
	largest := highest(f.replicas, func(r replica) float64 { return r.node.CPUs.Or(0) })
	n := math.Ceil(float64(len(f.nodes)) * (min(top.busy, 1)/targetUtilization - 1))
	how := "about"
	if top.busy >= 0.97 { // nobody knows how much more work would arrive
		how = "at least"
	}
	return fmt.Sprintf("add %s %s like %s, with replicas%s", how, humanize.Count(int(n), "machine"), largest.node.name,
		f.reconnect())
}

// describeCap describes replicas that have the same cap.
func (f *metrics) describeCap(at []replica) string {
	cpu := mean(at, cpuOf)
	switch at[0].cap {
	case NodesFull:
		return f.describeNodes(at)
	case SingleThreaded:
		if cpu >= 1.5 {
			return fmt.Sprintf("%s %.2f cores and never more, one for each worker", f.subject(at, "use"), cpu)
		}
		return fmt.Sprintf("%s one core (%.2f) and never more", f.subject(at, "use"), cpu)
	}
	text := fmt.Sprintf("%s the CPU limit: %.2f of %.3g cores", f.subject(at, "hit"), cpu, at[0].CPULimit.Or(0))
	if at[0].Throttled.Known() {
		text += fmt.Sprintf(", throttled in %.0f%% of periods",
			100*mean(at, func(r replica) float64 { return r.Throttled.Or(0) }))
	}
	return text
}

// describeNodes describes the full nodes of some replicas.
func (f *metrics) describeNodes(replicas []replica) string {
	var capacity, busy, steal, own float64
	seen := map[*node]bool{}
	for _, r := range replicas {
		if n := r.node; !seen[n] {
			seen[n] = true
			capacity, busy, steal, own = capacity+n.CPUs.Or(0), busy+n.Busy.Or(0), steal+n.Steal.Or(0), own+n.own
		}
	}
	where := fmt.Sprintf("%d of its %d nodes are", len(seen), len(f.nodes))
	if len(seen) == 1 {
		where = "its node " + replicas[0].node.name + " is"
	} else if len(seen) == len(f.nodes) {
		where = fmt.Sprintf("its %d nodes are", len(seen))
	}
	text := fmt.Sprintf("%s full: %.0f%% of %.3g cores are busy, %.2f with this service",
		where, 100*min(busy/capacity, 1), capacity, own)
	if steal >= capacity/20 {
		text += fmt.Sprintf(", and %.2f are stolen by the hypervisor", steal)
	}
	return text
}

// mayLackCPU finds the services of which it is not sure that they get the CPU time that they need.
func (f *metrics) mayLackCPU() (usage.Verdict, bool) {
	if some, _ := f.where(replica.lacksCPU); len(some) > 0 {
		return unknown(f.subject(some, "need")+" more CPU time, but few requests wait there",
			"check the limit, and the nodes with 'miniswarm top'"), true
	}
	// A node need not be full for this: it may share a machine with others, or a limit may cover several containers.
	held, most := f.where(func(r replica) bool {
		hasWork := r.cpu+r.Waiting.Or(0) >= 0.8 || r.Unanswered.Or(0) >= 1
		return r.Waiting.Or(0) >= 0.5 || r.Waiting.Or(0) >= 0.25 && hasWork
	})
	pressure := func(r replica) float64 { return r.Waiting.Or(0) }
	if most || slices.ContainsFunc(held, func(r replica) bool { return pressure(r) >= 0.5 }) {
		return unknown(fmt.Sprintf("%s for a CPU %.0f%% of the time", f.subject(held, "wait"), 100*mean(held, pressure)),
			"check for CPU limits, and for other work on the nodes or on the machines that host them"), true
	}
	steady, _ := f.where(func(r replica) bool { return r.cap != "" || r.node.ownShare() >= fullFrom })
	if len(steady) > 0 {
		return unknown(fmt.Sprintf("%s a steady %.2f cores, but no queue is visible", f.subject(steady, "use"),
			mean(steady, cpuOf)), "if the program cannot use more, further clients need more replicas"), true
	}
	return usage.Verdict{}, false
}
