package simload

import (
	"math"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file advances the simulated load second by second, and runs the autoscaler on the results. To play a second is
// to simulate it. Once nothing has changed for long enough, the traffic rests: seconds are skipped until a load or the
// cluster changes.

// After so many seconds without a change, the diagnosis is final. The autoscaler remembers failures for longer.
const (
	calmForDiagnosis  = 20
	calmForAutoscaler = 65
)

// Stirred returns the state after a change to the cluster, which ends any rest. s may be nil.
func (s *State) Stirred(now time.Time) *State {
	if s == nil || s.unchangedSeconds == 0 {
		return s
	}
	next := *s
	if next.unchangedSeconds = 0; s.resting() {
		next.next = s.time.Add(now.Sub(s.time).Truncate(time.Second) + time.Second)
	}
	return &next
}

// Changing reports whether the metrics or the diagnosis may differ from those of the second before.
func (s *State) Changing() bool { return s != nil && s.unchangedSeconds <= calmForDiagnosis }

// resting reports whether the next seconds would be like the last, so that they need not be played.
func (s *State) resting() bool {
	for _, d := range s.decisions {
		if d.Code == autoscale.Delays || s.unchangedSeconds < calmForAutoscaler {
			return false
		}
	}
	return s.unchangedSeconds >= calmForDiagnosis
}

// Due returns the end of the next second to play, and false if nothing will change by itself. s may be nil.
func (s *State) Due() (due time.Time, ok bool) {
	if s == nil {
		return due, false
	}
	if !s.resting() {
		return s.next, true
	}
	for _, g := range s.loads {
		present := g.second(s.time)
		if next, changes := g.load.Curve.NextChange(present); changes {
			if at := s.time.Add(time.Duration(next-present) * time.Second); !ok || at.Before(due) {
				due, ok = at, true
			}
		}
	}
	return due, ok
}

// Player plays the seconds of one world, and is its leader's autoscaler. The zero Player is ready for any state.
type Player struct {
	scaler autoscale.Scaler
	// history follows from the state. It is kept only while the autoscaler reads it in each second.
	history *usage.History
}

// Clone returns an independent copy.
func (p *Player) Clone() Player { return Player{scaler: p.scaler.Clone()} }

// Elected returns the state with a new leader, which has no samples yet. s may be nil.
func (p *Player) Elected(s *State) *State {
	if *p = (Player{}); s == nil {
		return nil
	}
	next := *s
	next.leaderSeconds, next.unchangedSeconds, next.decisions = 0, 0, nil
	return &next
}

// Play plays the second that ends now. It returns the new state, and the autoscaler's steps that change a number of
// replicas or the reason for it. The caller stores the new numbers.
func (p *Player) Play(s *State, c Cluster, now time.Time) (*State, []autoscale.Step) {
	next, last := *s, s.last()
	next.time, next.next = now, now.Add(time.Second)
	removed := func(g serviceLoad) bool { return c.Snapshot.Service(g.serviceID) == nil }
	if slices.ContainsFunc(s.loads, removed) {
		next.loads = slices.DeleteFunc(slices.Clone(s.loads), removed)
	}
	r := nextRound(last, c, next.loads)
	for i, g := range r.loads {
		r.services[i].Level = g.load.Curve.At(g.second(now))
	}
	next.past = &record{before: s.past, end: now}
	for i, second := range queueing.Step(r.cores, r.services) {
		id := r.loads[i].serviceID
		if r.loads[i].second(now) < 0 {
			continue
		}
		next.past.services = append(next.past.services, Second{
			Second: second, Level: r.services[i].Level, Running: living(r.services[i].Replicas), serviceID: id,
			Replicas: settings.Replicas(&c.Snapshot.Service(id).Spec), Use: r.sum(i),
		})
	}
	next.unchangedSeconds++
	if last == nil || last.layout != r.layout || !slices.EqualFunc(s.past.services, next.past.services, alike) {
		next.unchangedSeconds = 0
	}
	next.rounds = append(slices.Clip(s.rounds[max(0, len(s.rounds)+1-retainedRounds):]), r)
	if next.leaderSeconds, next.decisions = s.leaderSeconds+1, nil; !c.Led {
		next.leaderSeconds = 0
	}
	scaled := func(svc *cluster.Service) bool { return next.scales(svc.ID) }
	if !c.Led || !slices.ContainsFunc(p.scaler.Services(c.Snapshot), scaled) {
		p.history = nil
		return &next, nil
	}
	if p.history != nil && now.Sub(s.time) == time.Second {
		r.report(p.history, now)
	} else {
		p.history = next.History(now)
	}
	return &next, p.scale(&next, s, c)
}

// scales reports whether the autoscaler may act on a service. Without a load it would see one that nobody uses.
func (s *State) scales(serviceID string) bool {
	i := indexOf(s.loads, serviceID)
	return i >= 0 && !s.loads[i].load.Background
}

// scale sets the decisions of s, and returns the steps that differ from those before.
func (p *Player) scale(s, before *State, c Cluster) (news []autoscale.Step) {
	steps := slices.DeleteFunc(p.scaler.Observe(p.history, c.Snapshot, s.time),
		func(step autoscale.Step) bool { return !s.scales(step.ServiceID) })
	p.scaler.Decide(c.Snapshot, steps, s.time)
	s.decisions = make(map[string]autoscale.Decision, len(steps))
	for _, step := range steps {
		d := step.Decision
		s.decisions[step.ServiceID] = d
		if d.Replicas != step.Input.Replicas || d.Code != before.decisions[step.ServiceID].Code {
			news = append(news, step)
		}
	}
	return news
}

func living(replicas []queueing.Replica) (n int) {
	for i := range replicas {
		if !replicas[i].Dead {
			n++
		}
	}
	return n
}

// alike reports whether two seconds differ by less than anybody would see, even after hours.
func alike(a, b Second) bool {
	near := func(x, y float64) bool { return math.Abs(x-y) <= max(x, y, 1)/1e7 }
	return a.Level == b.Level && near(a.Answered, b.Answered) && near(a.Failed, b.Failed) && near(a.Queue, b.Queue)
}
