package sizing

import (
	"errors"
	"time"

	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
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

// The reasons for which [CostOf] cannot measure.
var (
	ErrTooLittleTraffic = errors.New("too little traffic")
	ErrNotServed        = errors.New("the number of served requests is unknown")
)

// CostOf returns the cost of a request by the samples of a service with some replicas. Requests through the proxy count
// if there are enough, and otherwise new connections.
func CostOf(points []usage.Point[usage.Replica], replicas int) (Cost, error) {
	c, err := costBy(points, MinRate, func(r usage.Replica) usage.Value { return r.Requests })
	if !errors.Is(err, ErrTooLittleTraffic) {
		return c, err
	}
	probes := bottleneck.ProbeRate * float64(replicas)
	c, err = costBy(points, MinRate+probes, func(r usage.Replica) usage.Value { return r.NewConnections })
	c.ByConnections = true
	return c, err
}

// costBy looks only at the times in which the requests were served, and of those at the busy ones: with a quarter of
// the highest rate, and at least the least.
func costBy(points []usage.Point[usage.Replica], least float64, rateOf func(usage.Replica) usage.Value) (Cost, error) {
	var periods []period
	var unserved float64
	busyFrom := least
	for i := 1; i < len(points); i++ {
		p := period{
			before: points[i-1].Use, use: points[i].Use, after: points[min(i+1, len(points)-1)].Use,
			rate: rateOf(points[i].Use).Or(0), seconds: points[i].Time.Sub(points[i-1].Time).Seconds(),
		}
		switch {
		case p.rate < least || !p.use.CPU.Known():
		case p.served():
			periods, busyFrom = append(periods, p), max(busyFrom, p.rate/4)
		default:
			unserved += p.requests()
		}
	}
	var cpu, requests float64
	for _, p := range periods {
		if p.rate >= busyFrom {
			cpu, requests = cpu+p.use.CPU.Or(0)*p.seconds, requests+p.requests()
		}
	}
	switch {
	case requests+unserved < MinRequests:
		return Cost{}, ErrTooLittleTraffic
	case requests < MinRequests:
		return Cost{}, ErrNotServed
	}
	each := time.Duration(cpu / requests * float64(time.Second))
	return Cost{Each: max(time.Microsecond, each.Round(time.Microsecond)), Requests: int(requests)}, nil
}

// period is the time that one sample covers, with the samples around it and its requests per second.
type period struct {
	before, use, after usage.Replica
	rate, seconds      float64
}

func (p period) requests() float64 { return p.rate * p.seconds }

const (
	// maxWait is the longest mean wait, in seconds, at which requests count as served. Clients that wait longer may
	// give up, and the metrics do not tell that from a response.
	maxWait = 0.5
	// maxUnserved is the share of a period's requests that may fail, or remain as open connections.
	maxUnserved = 0.1
)

// served reports whether nearly all requests of the period got their response. The next sample counts too, because a
// mean hides a queue that forms at its end.
func (p period) served() bool {
	queue := max(waitingClients(p.use), waitingClients(p.after))
	wait := max(queue/p.rate, p.use.RequestMillis.Or(0)/1000) // Little's law
	stillOpen := max(p.use.OpenConnections.Or(0), p.after.OpenConnections.Or(0)) - p.before.OpenConnections.Or(0)
	failed := p.use.Errors.Or(0) * p.seconds
	return wait <= maxWait && max(stillOpen, failed) <= maxUnserved*p.requests()
}

// waitingClients returns how many clients may be waiting for a response: all, if the kernel does not tell.
func waitingClients(r usage.Replica) float64 {
	return r.Unanswered.Or(r.Clients().Or(0)) + r.Pending.Or(0)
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
