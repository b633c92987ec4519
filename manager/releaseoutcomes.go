package manager

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stack/siteprobe"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file has the leader's loop that decides whether deployments have succeeded. A release is one deployment of a
// stack; the leader settles it (records its outcome) if the command that began it no longer waits. A domain check
// probes a stack's domains after a service update, to detect whether the update has broken them.

// runReleaseOutcomes stores the outcomes of domain checks, and of releases for which no command waits, until ctx ends.
func (m *Manager) runReleaseOutcomes(ctx context.Context, dial nodecall.Dial) error {
	var log siteprobe.Log
	var probing sync.Map // by release or service ID; a site that hangs must not hold up other stacks
	var wg sync.WaitGroup
	defer wg.Wait()
	inBackground := func(id string, work func()) {
		if _, busy := probing.LoadOrStore(id, true); !busy {
			wg.Go(func() {
				defer probing.Delete(id)
				work()
			})
		}
	}
	for pacing.WaitForBeat(ctx, time.Second) {
		confirmed := m.Confirmed()
		snap, now := m.cfg.Store.Snapshot(), m.cfg.Now()
		for svc := range snap.Services() {
			if readiness.HasRecovered(snap, svc) {
				m.storeUpdate(ctx, snap, orchestrator.RecoverUpdate(snap, svc, now))
			} else if domaincheck.IsDue(snap, svc, now) {
				inBackground(svc.ID, func() {
					result := log.Advance(ctx, dial, snap, domaincheck.ID(snap, svc, now), domaincheck.Of(snap, svc).Evaluate)
					m.storeUpdate(ctx, snap, domaincheck.Conclude(snap, svc, result, now))
				})
			}
		}
		if snap.Len(cluster.KindRelease) == 0 {
			continue
		}
		for _, stack := range releases.All(snap, now) {
			stack.Confirmed = confirmed
			if !stack.AwaitsOutcome() {
				m.settleRelease(ctx, stack)
				continue
			}
			inBackground(stack.NewestID(), func() {
				log.Advance(ctx, dial, snap, stack.NewestID(), stack.WithProbes)
				m.settleRelease(ctx, stack)
			})
		}
	}
	return context.Cause(ctx)
}

// storeUpdate stores a service, unless it is nil. A rollback depends on the domains of the other services in snap, so
// its transaction fails if any service has changed since.
func (m *Manager) storeUpdate(ctx context.Context, snap *cluster.Snapshot, svc *cluster.Service) {
	if svc == nil {
		return
	}
	txn := &cluster.Txn{Time: m.cfg.Now(), Changes: []cluster.Change{cluster.UpdateOf(svc)}}
	if svc.SpecVersion != snap.Service(svc.ID).SpecVersion {
		txn.Guards = []cluster.Guard{{Kind: cluster.KindService, Index: snap.Index()}}
	}
	m.storeOutcome(ctx, txn)
}

func (m *Manager) settleRelease(ctx context.Context, stack *releases.Stack) {
	stack.Settle()
	if txn := stack.Txn(); len(txn.Changes) > 0 {
		m.storeOutcome(ctx, txn)
	}
}

func (m *Manager) storeOutcome(ctx context.Context, txn *cluster.Txn) {
	if _, err := m.cfg.Store.Propose(ctx, txn); err != nil && ctx.Err() == nil && !cluster.Retryable(err) {
		m.cfg.Logger.Warn("outcome of rollout not stored", "err", err,
			"todo", "the leader tries again; if this repeats, run 'miniswarm doctor'")
	}
}
