package simload

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file keeps the history of simulated traffic: each service's totals for every simulated second, in a linked list
// that skips periods without change.

// Second is one second of a service.
type Second struct {
	// End is when it ends.
	End time.Time
	// Level is the number of users, or the rate.
	Level float64
	queueing.Second
	// Replicas is the number in the spec, and Running that of those that work.
	Replicas, Running int
	// Use is the sum of the replicas' samples.
	Use usage.Replica

	serviceID string
}

// record has one second of all services. The seconds until the next record were the same.
type record struct {
	before   *record
	end      time.Time
	services []Second
}

func (r *record) of(serviceID string) (Second, bool) {
	if i := slices.IndexFunc(r.services, func(s Second) bool { return s.serviceID == serviceID }); i >= 0 {
		return r.services[i], true
	}
	return Second{}, false
}

// Latest returns the last second of a service, and false if it has had none with a load.
func (s *State) Latest(serviceID string) (Second, bool) {
	if s == nil || s.past == nil {
		return Second{}, false
	}
	second, ok := s.past.of(serviceID)
	second.End = s.past.end
	return second, ok
}

// Seconds returns each second of a service that ends after one time and not after now, the oldest first. It looks back
// for at most twice [queueing.MaxDuration].
func (s *State) Seconds(serviceID string, after, now time.Time) (seconds []Second) {
	if s == nil {
		return nil
	}
	if earliest := now.Add(-2 * queueing.MaxDuration); after.Before(earliest) {
		after = earliest
	}
	for r, until := s.past, now; r != nil && until.After(after); r = r.before {
		if r.end.After(until) {
			continue
		}
		second, ok := r.of(serviceID)
		end := r.end.Add(until.Sub(r.end).Truncate(time.Second))
		for ; ok && !end.Before(r.end) && end.After(after); end = end.Add(-time.Second) {
			second.End = end
			seconds = append(seconds, second)
		}
		until = r.end.Add(-time.Second)
	}
	slices.Reverse(seconds)
	return seconds
}

// Totals sums up some seconds of a service.
type Totals struct {
	Seconds, OverloadedSeconds int
	Answered, Failed           float64
	// MeanSeconds is the mean time of the answered requests, and WorstP95Seconds the highest P95 of a second.
	MeanSeconds, WorstP95Seconds float64
	// ReplicaSeconds adds up the running replicas. Changes counts how often the number in the spec changed.
	ReplicaSeconds, MostReplicas, Changes int
}

// Sum returns the totals of seconds.
func Sum(seconds []Second) (t Totals) {
	for i, s := range seconds {
		t.Seconds, t.Answered, t.Failed = t.Seconds+1, t.Answered+s.Answered, t.Failed+s.Failed
		t.MeanSeconds += float64(s.Mean * s.Answered) // the conversion rounds alike on all platforms
		t.WorstP95Seconds = max(t.WorstP95Seconds, s.P95)
		t.ReplicaSeconds, t.MostReplicas = t.ReplicaSeconds+s.Running, max(t.MostReplicas, s.Running)
		if s.Overloaded {
			t.OverloadedSeconds++
		}
		if i > 0 && s.Replicas != seconds[i-1].Replicas {
			t.Changes++
		}
	}
	if t.Answered > 0 {
		t.MeanSeconds /= t.Answered
	}
	return t
}
