package bottleneck

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/base/plural"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the rules that diagnose a bottleneck: memory, uneven load, full nodes, CPU throttling, a single thread,
// or waiting. Each returns a diagnosis, and whether it applies. A diagnosis is Futile if more replicas would not help.
// metrics.go defines the conditions on a replica, such as starved and atLimit.

func unknown(text, advice string) usage.Verdict {
	return usage.Verdict{Code: Unknown, Text: text, Advice: advice}
}

func (f *metrics) tooFewSamples() (usage.Verdict, bool) {
	switch all := len(f.replicas) + f.unsampled + f.justStarted; {
	case all == 0:
		return unknown("no running replicas", ""), true
	case len(f.replicas) > f.unsampled:
		return usage.Verdict{}, false
	case f.unsampled == 0:
		return unknown("the replicas have only just started", "try again in a few seconds"), true
	default:
		return unknown(fmt.Sprintf("too few recent samples from %d of %s", f.unsampled, plural.Count(all, "replica")),
			"a new leader needs a few seconds, and nodes with an older miniswarm send none"), true
	}
}

// withUnknown says which replicas the diagnosis leaves out.
func (f *metrics) withUnknown(v usage.Verdict) usage.Verdict {
	if f.unsampled > 0 {
		v.Text += " (excluding " + plural.Count(f.unsampled, "replica") + " without metrics)"
	}
	return v
}

// subject names some of the replicas, with the form of a verb that fits.
func (f *metrics) subject(some []replica, verb string) string {
	switch n, all := len(some), len(f.replicas); {
	case all == 1:
		return "the replica " + verb + "s"
	case n == all:
		return fmt.Sprintf("each of %d replicas %ss", all, verb)
	case n == 1:
		return fmt.Sprintf("1 of %d replicas %ss", all, verb)
	default:
		return fmt.Sprintf("%d of %d replicas %s", n, all, verb)
	}
}

const raiseMemory = "raise it with --limit-memory; more replicas help only if memory grows with the load"

func killed(tasks int) usage.Verdict {
	return usage.Verdict{
		Code: Memory, Advice: raiseMemory,
		Text: plural.Count(tasks, "task") + " exited at the memory limit in the last minute",
	}
}

func nodesLackMemory(names []string) usage.Verdict {
	return usage.Verdict{
		Code: Memory, Futile: true, Text: "out of memory, or nearly so, on " + plural.FirstFew(names, 3),
		Advice: "scale down, or add machines or memory",
	}
}

func (f *metrics) memory() (usage.Verdict, bool) {
	kills := func(r replica) bool {
		return r.latest().Kills.Or(0) > r.samples[0].Use.Kills.Or(0)
	}
	// The mean of memory that grows lags behind.
	memoryOf := func(r replica) float64 { return max(r.Memory.Or(0), r.latest().Memory.Or(0)) }
	at, _ := f.where(func(r replica) bool {
		return r.AtMemoryLimit() || r.latest().AtMemoryLimit() || r.MemoryLimit.Or(0) > 0 && kills(r)
	})
	if len(at) == 0 {
		return usage.Verdict{}, false
	}
	text := fmt.Sprintf("%s the memory limit: %s of %s", f.subject(at, "hit"),
		units.BytesSize(mean(at, memoryOf)), units.BytesSize(at[0].MemoryLimit.Or(0)))
	if slices.ContainsFunc(at, kills) {
		text += ", and processes were killed"
	}
	return usage.Verdict{Code: Memory, Text: text, Advice: raiseMemory}, true
}

func (f *metrics) uneven() (usage.Verdict, bool) {
	top := slices.MaxFunc(f.replicas, func(a, b replica) int { return cmp.Compare(a.cpu, b.cpu) })
	open := top.Clients().Or(0)
	unused, _ := f.where(func(r replica) bool {
		return r.cpu <= top.cpu/3 && r.Clients().Or(open) <= open/10 && r.NewConnections.Or(0) <= ProbeRate &&
			r.Requests.Or(0) <= top.Requests.Or(0)/10
	})
	if len(unused) == 0 || open < 0.5 || top.cpu < 0.1 && !top.atLimit() {
		return usage.Verdict{}, false
	}
	advice := "make clients reconnect periodically, or balance requests with a reverse proxy"
	if f.proxied() {
		advice = "streams and WebSockets stick to one replica, as do all requests of a client with --balance source"
	}
	return usage.Verdict{
		Code: Uneven, Futile: true,
		Text: fmt.Sprintf("%s almost no load, while the busiest uses %.2f cores for %s: clients keep their connections",
			f.subject(unused, "get"), top.cpu, connections(open)),
		Advice: advice,
	}, true
}

func connections(n float64) string { return plural.Count(int(math.Round(n)), "open connection") }

// targetUtilization is the CPU utilization that nodes should have after machines were added.
const targetUtilization = 0.7

func (f *metrics) nodesFull() (usage.Verdict, bool) {
	starved, most := f.where(replica.starved)
	if _, single := f.where(replica.onOneCore); !most || len(f.freeNodes) > 0 && single {
		return usage.Verdict{}, false
	}
	if _, limited := f.where(replica.atLimit); limited && len(f.freeNodes) > 0 {
		return usage.Verdict{}, false
	}
	var capacity, busy, steal, own float64
	seen := map[*node]bool{}
	for _, r := range starved {
		if n := r.node; !seen[n] {
			seen[n] = true
			capacity, busy, steal, own = capacity+n.CPUs.Or(0), busy+n.Busy.Or(0), steal+n.Steal.Or(0), own+n.own
		}
	}
	where := fmt.Sprintf("its %d nodes are", len(seen))
	if len(seen) == 1 {
		where = "its node " + starved[0].node.name + " is"
	}
	v := usage.Verdict{Code: NodesFull, Text: fmt.Sprintf("%s full: %.0f%% of %.3g cores are busy, %.2f with this service",
		where, 100*min(busy/capacity, 1), capacity, own)}
	if steal >= capacity/20 {
		v.Text += fmt.Sprintf(", and %.2f are stolen by the hypervisor", steal)
	}
	if len(f.freeNodes) > 0 {
		v.Advice = "spare capacity on " + strings.Join(f.freeNodes, ", ") + ": " +
			f.unlessVolume("add replicas, or run 'miniswarm rebalance'", "move it or others, or use a larger machine")
		return v, true
	}
	machines := plural.Count(int(math.Ceil((busy/targetUtilization-capacity)/capacity*float64(len(seen)))), "machine")
	v.Futile, v.Advice = true, "more replicas will not help: add about "+machines+" of this size"
	if busy >= 0.97*capacity { // nobody knows how much more work would arrive
		v.Advice = "more replicas will not help: add at least " + machines + " of this size (full nodes hide the demand)"
	}
	return v, true
}

func (f *metrics) throttled() (usage.Verdict, bool) {
	at, most := f.where(replica.atLimit)
	if !most {
		return usage.Verdict{}, false
	}
	text := fmt.Sprintf("%s the CPU limit: %.2f of %.3g cores", f.subject(at, "hit"), mean(at, cpuOf),
		at[0].CPULimit.Or(0))
	if at[0].Throttled.Known() {
		text += fmt.Sprintf(", throttled in %.0f%% of periods",
			100*mean(at, func(r replica) float64 { return r.Throttled.Or(0) }))
	}
	if _, crowded := f.where(func(r replica) bool { return full(r.node.Node) }); crowded && len(f.freeNodes) == 0 {
		text += ", on nodes saturated by other workloads"
	}
	advice := f.unlessVolume("raise it with --limit-cpu, or add replicas", "raise it with --limit-cpu")
	return usage.Verdict{Code: Throttled, Text: text, Advice: advice}, true
}

// unlessVolume returns the advice to add replicas, or another if new ones would start without the data.
func (f *metrics) unlessVolume(advice, other string) string {
	if f.volume == "" {
		return advice
	}
	return other + " (a new replica would lack the data in the local volume " + f.volume + ")"
}

func (f *metrics) singleThreaded() (usage.Verdict, bool) {
	at, most := f.where(replica.onOneCore)
	if !most {
		return usage.Verdict{}, false
	}
	return usage.Verdict{
		Code:   SingleThreaded,
		Text:   fmt.Sprintf("%s one core (%.2f) and never more", f.subject(at, "use"), mean(at, cpuOf)),
		Advice: f.unlessVolume("add replicas: there are free cores", "let the program use more cores"),
	}, true
}

// unclear finds the services that fit no rule, and of which it is not sure that they keep up.
func (f *metrics) unclear() (usage.Verdict, bool) {
	const look = "check the nodes with 'miniswarm top'"
	if some, _ := f.where(func(r replica) bool { return r.starved() || r.atLimit() || r.onOneCore() }); len(some) > 0 {
		return unknown(fmt.Sprintf("%s more CPU time, and the others do not", f.subject(some, "need")), look), true
	}
	if held, most := f.where(replica.waitsForCPU); most || slices.ContainsFunc(held, replica.mostlyWaitsForCPU) {
		waiting := mean(held, func(r replica) float64 { return r.Waiting.Or(0) })
		return unknown(fmt.Sprintf("%s for a CPU %.0f%% of the time", f.subject(held, "wait"), 100*waiting),
			"check for CPU limits, and for other work on the nodes or on the machines that host them"), true
	}
	workers, most := f.where(func(r replica) bool { return r.cpu > 1.5 && math.Abs(r.cpu-math.Round(r.cpu)) < 0.15 })
	if most {
		return unknown(fmt.Sprintf("%s %.2f cores", f.subject(workers, "use"), mean(workers, cpuOf)),
			"if that is the number of its worker processes, add workers or replicas"), true
	}
	crowded, most := f.where(func(r replica) bool { return full(r.node.Node) && !r.Waiting.Known() && r.cpu >= 0.25 })
	if most {
		return unknown(fmt.Sprintf("%s %.2f cores on a full node whose kernel does not report CPU pressure",
			f.subject(crowded, "use"), mean(crowded, cpuOf)), look), true
	}
	return usage.Verdict{}, false
}

const (
	lookElsewhere = "the bottleneck is elsewhere, such as a database, a disk or a lock: check those first"
	tryReplicas   = "try more replicas, and check its dependencies"
)

func (r replica) quiet() bool { return r.cpu < 0.5*min(cmp.Or(r.CPULimit.Or(0), 1), 1) }

// waiting needs requests without a response. If the nodes do not tell which connections have one, it needs connections
// that keep arriving: open ones alone may be a pool that nobody uses.
func (f *metrics) waiting() (usage.Verdict, bool) {
	_, quiet := f.where(replica.quiet)
	open, arriving := f.total.OpenConnections.Or(0), f.total.NewConnections.Or(0)
	work, told := f.total.Unanswered.Get()
	what, least := fmt.Sprintf("%.0f of %s await a response", work, connections(open)), 3.0
	if !told {
		work, what, least = open, connections(open), 3*float64(len(f.replicas))
	}
	if !quiet || work < least {
		return usage.Verdict{}, false
	}
	text := fmt.Sprintf("%s only %.2f cores, but work is queuing up: %s", f.subject(f.replicas, "use"),
		mean(f.replicas, cpuOf), what)
	_, steady := f.where(replica.keepsGettingConnections)
	steady = steady && arriving >= 2
	// By Little's law, this is how long a connection waits. One that lasts much longer is kept for later use.
	switch seconds := work / arriving; {
	case steady && f.openRises():
		text += fmt.Sprintf(", %.0f new ones arrive per second, and the backlog is growing", arriving)
	case steady && 0.25 <= seconds && seconds <= 10:
		text += fmt.Sprintf(", and %.0f new ones arrive per second, so each takes about %.1f s", arriving, seconds)
	case told && work >= open/2 && (!steady || seconds > 10): // clients keep their connections, and mostly wait
	default:
		return usage.Verdict{}, false
	}
	return usage.Verdict{Code: Waiting, Futile: true, Text: text, Advice: lookElsewhere}, true
}

// keepsGettingConnections is false for a pool that was opened at once. Clients that wait come in waves, with pauses.
func (r replica) keepsGettingConnections() bool {
	var arrivals []int
	for i, p := range r.samples {
		if p.Use.NewConnections.Or(0) > ProbeRate {
			arrivals = append(arrivals, i)
		}
	}
	return len(arrivals) > 0 && arrivals[len(arrivals)-1]-arrivals[0] >= min(3, len(r.samples)-1)
}

// openRises reports whether most replicas get more open connections with most samples.
func (f *metrics) openRises() bool {
	_, most := f.where(func(r replica) bool {
		rises := 0
		for i, p := range r.samples[1:] {
			if p.Use.OpenConnections.Or(0) > r.samples[i].Use.OpenConnections.Or(0) {
				rises++
			}
		}
		return 3*rises >= 2*len(r.samples)
	})
	return most
}

// behind finds a service that is too busy to be called waiting, and does not keep up either.
func (f *metrics) behind() (usage.Verdict, bool) {
	work, open := f.total.Unanswered.Or(0), f.total.OpenConnections.Or(0)
	if work < 3*float64(len(f.replicas)) || work < open/2 {
		return usage.Verdict{}, false
	}
	return unknown(fmt.Sprintf("%s, and %.0f of %s await a response", f.use(), work, connections(open)),
		tryReplicas), true
}
