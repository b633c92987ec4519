package simload

import (
	"cmp"
	"math"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file converts the results of the queueing model into the usage samples that real nodes would report, so that the
// real bottleneck diagnosis and autoscaler can run on simulated load. A round is one simulated second.

// sample returns what a node would report of a replica. The model knows nothing of memory.
func (r *round) sample(s *queueing.Service, q *queueing.Replica) usage.Replica {
	throttled, denied, waiting := q.Pressure(s.Load, r.cores[q.Node])
	unanswered := q.Unanswered(s.Load)
	use := usage.Replica{
		CPU: usage.Known(q.CPU), CPULimit: usage.Known(q.Limit), Throttled: usage.Known(throttled),
		ThrottledTime: usage.Known(denied), Waiting: usage.Known(waiting), Unanswered: usage.Known(unanswered),
		NewConnections: usage.Known(q.Arrived), OpenConnections: usage.Known(unanswered),
	}
	if s.Load.Users { // they keep their connections
		use.NewConnections, use.OpenConnections = usage.Known(0), usage.Known(max(q.Users, unanswered))
	}
	if s.LeastBusy { // the proxies count
		use.Requests, use.Errors = usage.Known(q.Answered+q.Failed), usage.Known(q.Failed)
		use.OpenRequests = usage.Known(unanswered)
		if q.Answered > 0 {
			use.RequestMillis = usage.Known(1000 * (q.Took + s.Load.Wait.Seconds()))
		}
	}
	return use
}

// sum returns the use of the round's service with that index.
func (r *round) sum(i int) usage.Replica {
	s := &r.services[i]
	samples := make([]usage.Replica, 0, len(s.Replicas))
	for j := range s.Replicas {
		if q := &s.Replicas[j]; !q.Dead {
			samples = append(samples, r.sample(s, q))
		}
	}
	return usage.Sum(samples)
}

// report adds the round's samples to a history.
func (r *round) report(h *usage.History, now time.Time) {
	tasks := make([][]usage.TaskSample, len(r.nodes))
	busy, waiting := make([]float64, len(r.nodes)), make([]float64, len(r.nodes))
	for i := range r.services {
		s := &r.services[i]
		for j := range s.Replicas {
			q := &s.Replicas[j]
			use := r.sample(s, q)
			tasks[q.Node] = append(tasks[q.Node], usage.TaskSample{ID: r.tasks[i][j], Use: use})
			busy[q.Node], waiting[q.Node] = busy[q.Node]+q.CPU, max(waiting[q.Node], use.Waiting.Or(0))
		}
	}
	for i, id := range r.nodes {
		if !r.Silent[id] {
			h.Add(r.Snapshot, now, id, usage.Report{Tasks: tasks[i], Node: usage.Node{
				CPUs: usage.Known(r.cores[i]), Busy: usage.Known(busy[i]), ReplicaCPU: usage.Known(busy[i]),
				Steal: usage.Known(0), Waiting: usage.Known(waiting[i]),
			}})
		}
	}
	h.Advance(r.Snapshot, now)
}

// History returns a new history with the leader's samples of the last half minute. If the traffic has rested, the
// leader's clock has too, so the last sample is never a second older than now.
func (s *State) History(now time.Time) *usage.History {
	if s == nil {
		return usage.NewHistory(now)
	}
	end := s.time.Add(max(0, now.Sub(s.time)).Truncate(time.Second))
	h := usage.NewHistory(end.Add(-time.Duration(s.leaderSeconds) * time.Second))
	rounds := s.rounds[max(0, len(s.rounds)-s.leaderSeconds):]
	for i, r := range rounds {
		r.report(h, end.Add(-time.Duration(len(rounds)-1-i)*time.Second))
	}
	return h
}

// Stats returns what the stats route of a real leader would, for the services that have a load: with their replicas,
// diagnoses and the autoscaler's decisions. It costs some microseconds for each replica.
func (s *State) Stats(snap *cluster.Snapshot, now time.Time) usage.Stats {
	var services []*cluster.Service
	for _, id := range s.Services() {
		if svc := snap.Service(id); svc != nil {
			services = append(services, svc)
		}
	}
	h := s.History(now)
	stats := h.Stats(snap, now, services)
	for i, svc := range services {
		stats.Services[i].Verdict = s.diagnose(bottleneck.Gather(h, snap, svc, now), svc.ID)
		if d, ok := s.Decision(svc.ID); ok {
			stats.Services[i].Autoscale = d.String()
		}
	}
	return stats
}

// Diagnose returns the bottleneck of a service.
func (s *State) Diagnose(snap *cluster.Snapshot, serviceID string, now time.Time) usage.Verdict {
	return s.diagnose(bottleneck.Gather(s.History(now), snap, snap.Service(serviceID), now), serviceID)
}

// diagnose adds what the model's means leave out, and the diagnosis needs: requests arrive at random, so a replica's
// CPU usage scatters unless its threads run all the time.
func (s *State) diagnose(in bottleneck.Input, serviceID string) usage.Verdict {
	load, _, _ := s.Load(serviceID, in.Now)
	steps := [...]float64{-1, 0.5, 0, -0.5, 1} // their mean is 0, and their variance 1/2
	for _, r := range in.Replicas {
		for i := range r.Samples {
			use := &r.Samples[i].Use
			cpu, rest := use.CPU.Or(0), cmp.Or(load.Cores, math.Inf(1))-use.CPU.Or(0)-use.Waiting.Or(0)
			// The work of a second has the variance 2·cpu·cost, with Poisson arrivals and exponential costs.
			reach := min(cpu, 2*math.Sqrt(cpu*load.Cost.Seconds()), max(0, rest))
			use.CPU = usage.Known(cpu + float64(reach*steps[i%len(steps)]))
		}
	}
	return bottleneck.Of(in)
}

// Samples returns the last sample of each working replica of a service, by the id of its task.
func (s *State) Samples(serviceID string) map[string]usage.Replica {
	samples := map[string]usage.Replica{}
	if r := s.last(); r != nil {
		if i := indexOf(r.loads, serviceID); i >= 0 {
			for j, id := range r.tasks[i] {
				if q := &r.services[i].Replicas[j]; !q.Dead {
					samples[id] = r.sample(&r.services[i], q)
				}
			}
		}
	}
	return samples
}
