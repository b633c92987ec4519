package manager

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// stepBuffer is how many steps of the autoscaler may wait for a busy orchestrator loop, which adds them to any
// recording in progress (recorder.go).
const stepBuffer = 256

// autoscaler is the leader's loop that stores the replica counts that package autoscale chooses. A step is the input
// and the decision for one service in one interval.
type autoscaler struct {
	store interface {
		Snapshot() *cluster.Snapshot
		Propose(context.Context, *cluster.Txn) (uint64, error)
	}
	logger *slog.Logger
	// steps gets each change of a number of replicas, or of the reason for it.
	steps chan autoscale.Step
	// decisions has the latest one about each service, by id. The map is replaced, never changed.
	decisions atomic.Pointer[map[string]autoscale.Decision]
}

// Autoscaling returns the latest decision about a service. There is none unless this manager leads and the service has
// had autoscaling for a second.
func (m *Manager) Autoscaling(serviceID string) (autoscale.Decision, bool) {
	return m.autoscaler.decision(serviceID)
}

func (a *autoscaler) decision(serviceID string) (d autoscale.Decision, ok bool) {
	if all := a.decisions.Load(); all != nil {
		d, ok = (*all)[serviceID]
	}
	return d, ok
}

// run decides once in each interval, until ctx ends. readUsage calls its argument with the metrics history of this
// term.
func (a *autoscaler) run(ctx context.Context, readUsage func(func(*usage.History))) error {
	defer a.decisions.Store(nil)
	var scaler autoscale.Scaler
	// This node samples its usage on the same tick. A decision on that tick would race with the sample.
	for pacing.WaitForBeat(ctx, autoscale.Interval) && retry.Sleep(ctx, pacing.BaseBeat) {
		snap, now := a.store.Snapshot(), time.Now()
		if len(scaler.Services(snap)) == 0 {
			a.decisions.Store(nil)
			continue
		}
		var steps []autoscale.Step
		readUsage(func(h *usage.History) {
			steps, snap = scaler.Observe(h, snap, now), snap.WithMemory(h.Memory(snap, now))
		})
		scaler.Decide(snap, steps, now)
		decisions := make(map[string]autoscale.Decision, len(steps))
		for _, step := range steps {
			decisions[step.ServiceID] = a.apply(ctx, snap.Service(step.ServiceID), step)
		}
		a.decisions.Store(&decisions)
	}
	return context.Cause(ctx)
}

// apply stores and records an autoscaling step, and returns the outcome. A change that fails is decided again.
func (a *autoscaler) apply(ctx context.Context, svc *cluster.Service, step autoscale.Step) autoscale.Decision {
	d, from := step.Decision, step.Input.Replicas
	last, _ := a.decision(svc.ID)
	if d.Replicas != from {
		now := time.Now()
		change := cluster.UpdateOf(svc.Scaled(d.Replicas, d.Reason, now))
		if _, err := a.store.Propose(ctx, &cluster.Txn{Time: now, Changes: []cluster.Change{change}}); err != nil {
			if ctx.Err() != nil || cluster.Retryable(err) {
				return d
			}
			if last.Code != autoscale.NotStored {
				a.logger.Warn("autoscaling not confirmed; retrying", "service", svc.Spec.Name, "err", err,
					"todo", "if this persists, run 'miniswarm doctor' on this manager")
			}
			return autoscale.Decision{
				Replicas: from, Code: autoscale.NotStored, Reason: "its change was not stored: " + err.Error(),
			}
		}
		a.logger.Info("service autoscaled", "service", svc.Spec.Name, "from", from, "to", d.Replicas, "reason", d.Reason)
	}
	if d.Replicas != from || d.Code != last.Code {
		select {
		case a.steps <- step:
		default: // the recording lacks this step, as the leader never waits for one
		}
	}
	return d
}
