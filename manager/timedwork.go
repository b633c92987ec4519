package manager

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// runTimedWork makes the changes that a user could make by hand at the right time: it starts the runs of jobs with a
// schedule, and automatic rebalances. They are not part of the orchestrator's pass, so that a dry run comes to an end.
func (m *Manager) runTimedWork(ctx context.Context) error {
	jobs := jobStarter{logger: m.cfg.Logger}
	var rebalancer orchestrator.AutoRebalancer
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
		snap, now := m.cfg.Store.Snapshot(), m.cfg.Now()
		// Work whose commit fails stays due.
		commit := func(changes ...cluster.Change) bool {
			_, err := m.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes})
			if err != nil && ctx.Err() == nil && !cluster.Retryable(err) {
				m.cfg.Logger.Warn("scheduled run or rebalance not started", "err", err,
					"todo", "the leader tries again; if this repeats, run 'miniswarm doctor'")
			}
			return err == nil
		}
		for _, job := range jobs.due(snap, now) {
			if commit(cluster.UpdateOf(job)) {
				m.cfg.Logger.Info("scheduled run started", "service", job.Spec.Name, "run", job.JobStatus.JobIteration.Index)
			}
		}
		for moves := range slices.Chunk(rebalancer.Due(snap, now), maxBatch) {
			var changes []cluster.Change
			for _, move := range moves {
				changes = append(changes, move.Change())
			}
			if commit(changes...) {
				m.cfg.Logger.Info("automatic rebalance started", "moves", len(moves))
			}
		}
	}
}
