package autoscale

import (
	"maps"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Scaler runs the autoscaler for all services of a cluster. It keeps each service's [Memory], the recent loads and
// peaks that one decision passes to the next. A [Step] is one service's input and decision (decide.go). The zero Scaler
// is that of a new leader.
type Scaler struct {
	// services has those with autoscaling, as of the log index seen.
	services []*cluster.Service
	seen     uint64
	memories map[string]Memory
}

// Clone returns a copy that decides independently.
func (s *Scaler) Clone() Scaler {
	c := *s
	c.memories = maps.Clone(s.memories)
	return c
}

// Services returns the services with autoscaling. It costs nothing while no service changes.
func (s *Scaler) Services(snap *cluster.Snapshot) []*cluster.Service {
	if index := snap.Modified(cluster.KindService); index != s.seen {
		s.seen, s.services = index, nil
		kept := map[string]Memory{}
		for svc := range snap.Services() {
			if PolicyOf(&svc.Spec).On() {
				s.services, kept[svc.ID] = append(s.services, svc), s.memories[svc.ID]
			}
		}
		s.memories = kept
	}
	return s.services
}

// Observe returns a step for each of [Scaler.Services], without its decision. Only this part reads the history.
func (s *Scaler) Observe(h *usage.History, snap *cluster.Snapshot, now time.Time) (steps []Step) {
	for _, svc := range s.Services(snap) {
		steps = append(steps, Step{ServiceID: svc.ID, Input: Input{
			Clock: now.Sub(h.Began()), Policy: limitsOf(svc), Situation: Observe(h, snap, svc, now),
			Memory: s.memories[svc.ID],
		}})
	}
	return steps
}

// Decide completes the steps. It is called once in each [Interval], and the caller stores the new numbers of replicas.
func (s *Scaler) Decide(snap *cluster.Snapshot, steps []Step, now time.Time) {
	var accounts *scheduler.Accounts
	for i := range steps {
		step := &steps[i]
		step.Decision, s.memories[step.ServiceID] = Decide(step.Input)
		if more := step.Decision.Replicas - step.Input.Replicas; more > 0 {
			if accounts == nil {
				accounts = scheduler.FromSnapshot(snap)
			}
			step.Input.Room = CapacityFor(accounts, snap.Service(step.ServiceID), more, now)
			step.Decision, _ = Decide(step.Input)
		}
	}
}

// limitsOf returns the policy of a service, with a minimum that leaves a replica of the stable version beside a canary.
func limitsOf(svc *cluster.Service) settings.ScalingPolicy {
	p := PolicyOf(&svc.Spec)
	if svc.HasCanary() {
		p.Min = max(p.Min, len(svc.CanarySlots)+1)
	}
	return p
}
