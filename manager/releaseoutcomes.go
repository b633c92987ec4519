package manager

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/beat"
	"github.com/miniswarm/miniswarm/internal/rollout/siteprobe"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// runReleaseOutcomes stores the outcomes of the releases for which no command waits, until ctx ends.
func (m *Manager) runReleaseOutcomes(ctx context.Context, dial nodecall.Dial) error {
	var log siteprobe.Log
	var probing sync.Map // by release ID; a site that hangs must not hold up other stacks
	var wg sync.WaitGroup
	defer wg.Wait()
	for beat.Wait(ctx, time.Second) {
		snap := m.cfg.Store.Snapshot()
		if snap.Len(cluster.KindRelease) == 0 {
			continue
		}
		for _, stack := range releases.All(snap, m.cfg.Now()) {
			if !stack.AwaitsOutcome() {
				m.settleRelease(ctx, stack)
				continue
			}
			id := stack.NewestID()
			if _, busy := probing.LoadOrStore(id, true); !busy {
				wg.Go(func() {
					defer probing.Delete(id)
					log.Advance(ctx, dial, snap, stack)
					m.settleRelease(ctx, stack)
				})
			}
		}
	}
	return context.Cause(ctx)
}

func (m *Manager) settleRelease(ctx context.Context, stack *releases.Stack) {
	stack.Settle()
	txn := stack.Txn()
	if len(txn.Changes) == 0 {
		return
	}
	if _, err := m.cfg.Store.Propose(ctx, txn); err != nil && ctx.Err() == nil && !cluster.Retryable(err) {
		m.cfg.Logger.Warn("history of stack not updated", "err", err,
			"todo", "the leader tries again; if this repeats, run 'miniswarm doctor'")
	}
}
