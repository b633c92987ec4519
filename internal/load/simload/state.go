// Package simload puts the loads of package queueing on a simulated cluster, and turns the results into the samples
// that real nodes would send. So the real bottleneck diagnosis and autoscaler read them from a [usage.History].
//
// A [State] is immutable, which lets every frame of a simulation keep its own. The package is pure.
package simload

import (
	"math"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
)

// State is the traffic of a cluster at one moment, with its past. Its queries also work on nil, which has no load.
type State struct {
	// loads is in the order in which the services first got one.
	loads []serviceLoad
	// time is the end of the last second that was played, or the moment of the first load.
	time time.Time
	// next is the end of the next second to play, unless the traffic rests.
	next time.Time
	// rounds has the last seconds in detail, the oldest first, and past the sums of all seconds.
	rounds []*round
	past   *record
	// leaderSeconds is the number of seconds that the present leader has seen.
	leaderSeconds int
	// unchangedSeconds is the number of seconds for which nothing has changed.
	unchangedSeconds int
	// decisions has the autoscaler's latest, by the id of the service.
	decisions map[string]autoscale.Decision
}

// serviceLoad is the load of a service. Its curve begins at a time.
type serviceLoad struct {
	serviceID string
	load      *queueing.Load
	since     time.Time
}

// second returns the number of the curve's second that ends at a time, negative before the first.
func (g serviceLoad) second(end time.Time) int { return int(math.Ceil(end.Sub(g.since).Seconds())) - 1 }

// round is one second in detail. services is in the order of layout.loads.
type round struct {
	*layout
	services []queueing.Service
}

// retainedRounds is more than the diagnosis and the autoscaler look back.
const retainedRounds = 36

// With returns the state in which a service has a load, whose curve begins at since. s may be nil.
func (s *State) With(serviceID string, l queueing.Load, now, since time.Time) *State {
	next := State{time: now, next: now.Add(time.Second)}
	if s != nil {
		next = *s.Stirred(now)
	}
	next.loads = slices.Clone(next.loads)
	if i := indexOf(next.loads, serviceID); i >= 0 {
		next.loads[i] = serviceLoad{serviceID, &l, since}
	} else {
		next.loads = append(next.loads, serviceLoad{serviceID, &l, since})
	}
	return &next
}

func indexOf(loads []serviceLoad, serviceID string) int {
	return slices.IndexFunc(loads, func(g serviceLoad) bool { return g.serviceID == serviceID })
}

// Services returns the ids of the services that have a load.
func (s *State) Services() (ids []string) {
	if s != nil {
		for _, g := range s.loads {
			ids = append(ids, g.serviceID)
		}
	}
	return ids
}

// Load returns the load of a service, its level at a time, and whether the service has one.
func (s *State) Load(serviceID string, now time.Time) (l queueing.Load, level float64, ok bool) {
	if s == nil || indexOf(s.loads, serviceID) < 0 {
		return queueing.Default(), 0, false
	}
	g := s.loads[indexOf(s.loads, serviceID)]
	return *g.load, g.load.Curve.At(max(0, g.second(now))), true
}

// End returns the time from which no curve changes any more.
func (s *State) End() (end time.Time) {
	if s != nil {
		for _, g := range s.loads {
			if t := g.since.Add(time.Duration(g.load.Curve.End()) * time.Second); t.After(end) {
				end = t
			}
		}
	}
	return end
}

// Decision returns the autoscaler's latest decision about a service, if there is one.
func (s *State) Decision(serviceID string) (d autoscale.Decision, ok bool) {
	if s != nil {
		d, ok = s.decisions[serviceID]
	}
	return d, ok
}

func (s *State) last() *round {
	if s == nil || len(s.rounds) == 0 {
		return nil
	}
	return s.rounds[len(s.rounds)-1]
}

// Replicas returns the last second of each replica of a service, by the id of its task.
func (s *State) Replicas(serviceID string) map[string]queueing.Replica {
	replicas := map[string]queueing.Replica{}
	if r := s.last(); r != nil {
		if i := indexOf(r.loads, serviceID); i >= 0 {
			for j, id := range r.tasks[i] {
				replicas[id] = r.services[i].Replicas[j]
			}
		}
	}
	return replicas
}

// Cluster is what the traffic depends on.
type Cluster struct {
	Snapshot *cluster.Snapshot
	// Silent has the ids of the nodes that are off or cut off.
	Silent map[string]bool
	// Led is set if there is a leader.
	Led bool
}

// Rest returns what is still to come of a service's curve, as one that begins now.
func (s *State) Rest(serviceID string, now time.Time) queueing.Curve {
	g := s.loads[indexOf(s.loads, serviceID)]
	past := max(0, g.second(now)+1)
	rest := queueing.Constant(g.load.Curve.At(past))
	for _, p := range g.load.Curve {
		if p.Second -= past; p.Second > 0 {
			rest = append(rest, p)
		}
	}
	return rest
}
