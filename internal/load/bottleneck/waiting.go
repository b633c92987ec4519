package bottleneck

import (
	"fmt"
	"math"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file diagnoses requests that wait or fail although no replica lacks CPU time. A service with a domain is judged
// by the proxies' requests, because its connections mostly belong to their pools, and say nothing about its clients.

const (
	// slowFrom is the time in seconds from which requests count as slow.
	slowFrom = 0.25
	// failingFrom is the share of failed requests from which a service does not keep up.
	failingFrom = 0.1
	// ProbeRate is the most new connections in a second that may be a replica's own health checks, and not clients.
	ProbeRate = 1.5
)

func (f *metrics) proxied() bool { return f.total.Requests.Or(0)+f.total.OpenRequests.Or(0) > 0 }

// waitingAt returns the number of requests that a replica has not answered yet.
func waitingAt(r usage.Replica) float64 {
	if open, proxied := r.OpenRequests.Get(); proxied {
		// Open requests include streams, which have their response. Little's law tells how many wait for theirs, and the
		// kernel also knows those that have not ended yet.
		return max(min(open, r.Requests.Or(0)*r.RequestMillis.Or(0)/1000), r.Unanswered.Or(0))
	}
	// Unless the node tells which connections have a request, they must keep arriving: an open one may be part of a pool.
	if !r.Unanswered.Known() && r.NewConnections.Or(0) > ProbeRate {
		return r.OpenConnections.Or(0)
	}
	return r.Unanswered.Or(0)
}

// needingCPU returns the most requests that would have or await a CPU at the replica's usage, as in an M/M/1 queue. The
// program may be able to use only the cores that it has begun to use.
func (r replica) needingCPU() float64 {
	busy := max(r.cpu/min(r.limit(), max(1, math.Ceil(r.cpu-0.15))), r.node.busy())
	return r.cpu / min(1, r.limit()) / (1 - min(busy, 0.99))
}

// slow reports whether the waiting requests are slow, and how that shows.
func (f *metrics) slow(waiting float64) (evidence string, slow bool) {
	if f.proxied() {
		ended := f.total.Requests.Or(0)
		return fmt.Sprintf("%.0f requests await a response", waiting),
			waiting >= slowFrom*ended || f.total.RequestMillis.Or(0) >= 1000*slowFrom
	}
	open, arriving := f.total.OpenConnections.Or(0), f.total.NewConnections.Or(0)
	evidence = fmt.Sprintf("%.0f of %s await a response", waiting, connections(open))
	_, steady := f.where(replica.keepsGettingConnections)
	// By Little's law, this is how long a connection waits. One that lasts much longer is kept for later use.
	switch seconds := waiting / arriving; {
	case steady && arriving >= 2 && f.openRises():
		return evidence + fmt.Sprintf(", %.0f new ones arrive per second, and the backlog is growing", arriving), true
	case steady && arriving >= 2 && seconds <= 10:
		return evidence + fmt.Sprintf(", and %.0f new ones arrive per second, so each takes about %.1f s", arriving, seconds),
			seconds >= slowFrom
	}
	return evidence, f.total.Unanswered.Or(0) >= open/2 // clients keep their connections, and mostly wait
}

// requestsWait does not rule out replicas: a request that waits for one of a replica's few workers looks like one that
// waits for a database.
func (f *metrics) requestsWait() (usage.Verdict, bool) {
	waiting, needingCPU, cpu := sum(f.replicas, waitingOf), sum(f.replicas, replica.needingCPU), sum(f.replicas, cpuOf)
	switch evidence, slow := f.slow(waiting); {
	case slow && waiting-needingCPU >= max(3, waiting/2) && needingCPU-cpu <= waiting/10:
		return usage.Verdict{
			Code: Waiting, Text: fmt.Sprintf("%s, but work is queuing up: %s", f.use(), evidence),
			Advice: "they wait for something other than a CPU, such as a database, a disk or a lock; " +
				"more replicas help only if each has too few workers",
		}, true
	case (slow || needingCPU >= waiting/2) && waiting >= 3*max(float64(len(f.replicas)), cpu):
		return unknown(f.use()+", and "+evidence, "try more replicas, and check its dependencies"), true
	case f.total.Requests.Or(0) == 0 && f.total.OpenRequests.Or(0) >= 3:
		return unknown(fmt.Sprintf("%s, and none of %.0f open requests has completed", f.use(), f.total.OpenRequests.Or(0)),
			"unless they are streams or WebSockets, the service is hanging"), true
	}
	return usage.Verdict{}, false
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

func (f *metrics) requestsFail() (usage.Verdict, bool) {
	// A few errors of a quiet service do not count as failing, unless little else happens.
	share := f.total.Errors.Per(f.total.Requests).Or(0)
	if share < failingFrom || share < 0.5 && f.total.Errors.Or(0) < 0.5 {
		return usage.Verdict{}, false
	}
	return unknown("requests are failing, but no resource limit is reached",
		"'miniswarm service logs' or 'miniswarm domain ls' may show why"), true
}

// withRequests adds the request metrics as evidence.
func (f *metrics) withRequests(v usage.Verdict) usage.Verdict {
	requests := f.total.Requests.Or(0)
	if requests == 0 {
		return v
	}
	v.Text += fmt.Sprintf(" (%s requests/s, mean latency %s ms", digits(requests), digits(f.total.RequestMillis.Or(0)))
	if share := f.total.Errors.Or(0) / requests; share > 0 {
		v.Text += ", " + digits(max(0.1, 100*share)) + "% errors"
	}
	v.Text += ")"
	return v
}

// digits gives a small number a decimal.
func digits(x float64) string {
	if x < 9.95 {
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}
