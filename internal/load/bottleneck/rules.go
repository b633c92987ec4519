package bottleneck

import (
	"fmt"
	"math"
	"slices"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the rules that come first: too few samples, lack of memory, and uneven load. Like all rules, each
// returns a diagnosis, and whether it applies.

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
		return unknown(fmt.Sprintf("too few recent samples from %d of %s", f.unsampled, humanize.Count(all, "replica")),
			"unreachable nodes send none, and the cluster must have had a leader for a few seconds"), true
	}
}

// withUnknown says which replicas the diagnosis leaves out.
func (f *metrics) withUnknown(v usage.Verdict) usage.Verdict {
	if f.unsampled > 0 {
		v.Text += " (excluding " + humanize.Count(f.unsampled, "replica") + " without metrics)"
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
		Text: humanize.Count(tasks, "task") + " exited at the memory limit in the last minute",
	}
}

func nodesLackMemory(names []string) usage.Verdict {
	return usage.Verdict{
		Code: Memory, Futile: true, Text: "out of memory, or nearly so, on " + humanize.FirstFew(names, 3),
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

// uneven finds replicas without clients beside others at which requests wait.
func (f *metrics) uneven() (usage.Verdict, bool) {
	top := highest(f.replicas, func(r replica) float64 { return r.Clients().Or(0) })
	open := top.Clients().Or(0)
	isUnused := func(r replica) bool {
		return r.cpu <= max(top.cpu/3, 0.05) && r.Clients().Or(open) <= open/10 && r.NewConnections.Or(0) <= ProbeRate &&
			r.Requests.Or(0) <= top.Requests.Or(0)/10 && r.waiting < 1
	}
	unused, _ := f.where(isUnused)
	if len(unused) == 0 || open < 0.5 {
		return usage.Verdict{}, false
	}
	used := *f
	used.replicas = slices.DeleteFunc(slices.Clone(f.replicas), isUnused)
	if v, _ := used.requestsWait(); v.Code != Waiting && !slices.ContainsFunc(used.replicas, replica.lacksCPU) {
		return usage.Verdict{}, false
	}
	advice := "make clients reconnect periodically, or balance requests with a reverse proxy"
	if f.proxied() {
		advice = "streams and WebSockets stick to one replica, as do all requests of a client with --balance source"
	}
	return usage.Verdict{
		Code: Uneven, Futile: true, Advice: advice,
		Text: fmt.Sprintf("%s almost no load, while the busiest uses %.2f cores for %s: clients keep their connections",
			f.subject(unused, "get"), top.cpu, connections(open)),
	}, true
}

func connections(n float64) string { return humanize.Count(int(math.Round(n)), "open connection") }
