package sizing

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/usage"
	"github.com/miniswarm/miniswarm/internal/study/queueing"
	"github.com/miniswarm/miniswarm/simulate"
)

// This file derives inputs for a load simulation from the metrics of a live cluster: the CPU time of one request, and
// the CPU time that services already use.

// CostWindow is how far [CostOf] should look back.
const CostWindow = 10 * time.Minute

// With fewer requests than these, in all or in a second, what a service does anyway would count as their cost.
const (
	MinRequests = 100
	MinRate     = 5
)

// Cost is the measured CPU time of a request.
type Cost struct {
	Each time.Duration
	// Requests is how many were counted. ByConnections is set if new connections stood for them.
	Requests      int
	ByConnections bool
}

// CostOf returns the cost of a request by the samples of a service with some replicas, and false if it has had too
// little traffic. Requests through the proxy count if there are enough, and otherwise new connections.
func CostOf(points []usage.Point[usage.Replica], replicas int) (Cost, bool) {
	if c, ok := costBy(points, MinRate, func(r usage.Replica) usage.Value { return r.Requests }); ok {
		return c, true
	}
	probes := bottleneck.ProbeRate * float64(replicas)
	c, ok := costBy(points, MinRate+probes, func(r usage.Replica) usage.Value { return r.NewConnections })
	c.ByConnections = true
	return c, ok
}

// costBy looks only at the busy times: those with a quarter of the highest rate, and at least the least.
func costBy(points []usage.Point[usage.Replica], least float64, rateOf func(usage.Replica) usage.Value) (Cost, bool) {
	for _, p := range points {
		least = max(least, rateOf(p.Use).Or(0)/4)
	}
	var cpu, requests float64
	for i := 1; i < len(points); i++ {
		use, seconds := points[i].Use, points[i].Time.Sub(points[i-1].Time).Seconds()
		if rate := rateOf(use).Or(0); rate >= least && use.CPU.Known() {
			cpu, requests = cpu+use.CPU.Or(0)*seconds, requests+rate*seconds
		}
	}
	if requests < MinRequests {
		return Cost{}, false
	}
	each := time.Duration(cpu / requests * float64(time.Second))
	return Cost{Each: max(time.Microsecond, each.Round(time.Microsecond)), Requests: int(requests)}, true
}

// WithPresentUse returns the simulation's initial state f with a background load for each service, so that the services
// keep using the CPU time that they use now.
func WithPresentUse(f simulate.Frame, services []usage.ServiceStats) simulate.Frame {
	for _, s := range services {
		if cpu := s.CPU.Or(0); cpu >= 0.01 && f.Snapshot.Service(s.ID) != nil {
			l := queueing.Default()
			l.Curve, l.Background = queueing.Constant(cpu/l.Cost.Seconds()), true
			f.Traffic = f.Traffic.With(s.ID, l, f.Time, f.Time)
		}
	}
	return f
}
