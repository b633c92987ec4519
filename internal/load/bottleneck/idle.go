package bottleneck

import (
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the last rules of bottleneck diagnosis, for a service that reaches no resource limit. Each returns a
// diagnosis, which is Futile if more replicas would not help. The service is idle only if its clients are visible and
// none is waiting for a response.

// use says what the replicas use.
func (f *metrics) use() string {
	return fmt.Sprintf("%s %.2f cores", f.subject(f.replicas, "use"), mean(f.replicas, cpuOf))
}

// pending finds connections whose clients may be waiting. The result is unknown, because the clients of a locked
// database look like the consumers of an empty queue.
func (f *metrics) pending() (usage.Verdict, bool) {
	pending, open := f.total.Pending.Or(0), f.total.OpenConnections.Or(0)
	all := pending + f.total.Unanswered.Or(0)
	if most, many := all > open/2, all >= max(3, open/10); pending < 0.5 || !most && !many {
		return usage.Verdict{}, false
	}
	return unknown(fmt.Sprintf("%s, but %.0f of %s have an unanswered message or a partly sent response",
		f.use(), all, connections(open)),
		"check for locks or a saturated network, unless these clients wait for messages or download slowly"), true
}

// unseen finds a service whose work does not come over connections that are counted.
func (f *metrics) unseen() (usage.Verdict, bool) {
	const queue = "if it is a queue worker, the queue length shows whether it needs more replicas"
	switch open, counted := f.total.OpenConnections.Get(); {
	case f.proxied():
	case !counted && !f.total.OpenRequests.Known():
		return unknown(f.use()+", and its connections cannot be counted", ""), true
	case !counted || open > 0:
	case !f.total.Unanswered.Known():
		return unknown(f.use()+", and no TCP port is open for clients", queue), true
	case f.total.NewConnections.Or(0) == 0 && mean(f.replicas, cpuOf) >= 0.1:
		return unknown(f.use()+" with no clients", queue), true
	}
	return usage.Verdict{}, false
}

// unloaded reports whether no more arrives than health checks, or a person who tries the service out.
func (f *metrics) unloaded() bool {
	_, most := f.where(func(r replica) bool { return r.NewConnections.Or(0) <= ProbeRate })
	return most && f.total.Clients().Or(0) < 0.5 && f.total.Requests.Or(0) <= ProbeRate
}

func (f *metrics) idle() usage.Verdict {
	if f.unloaded() {
		return usage.Verdict{Code: Idle, Text: "almost no traffic; " + f.use()}
	}
	text := "keeps up with the load: " + f.use()
	if open, known := f.total.OpenConnections.Get(); known && !f.proxied() {
		text += fmt.Sprintf(", with %s and %.0f new per second in total", connections(open), f.total.NewConnections.Or(0))
	}
	// From about this load on, requests sometimes meet, and wait for each other.
	meet := func(r replica) bool { return max(r.needingCPU(), r.waiting) >= 0.5 || r.node.busy() >= 0.35 }
	if slices.ContainsFunc(f.replicas, meet) {
		return usage.Verdict{Code: Idle, Text: text, Advice: "at this load, more replicas can only shorten its responses"}
	}
	return usage.Verdict{
		Code: Idle, Futile: true, Text: text, Advice: "more replicas will not make it faster at this load",
	}
}
