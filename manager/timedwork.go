package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// runTimedWork makes the changes that a user could make by hand at the right time: it starts the runs of cron jobs, and
// automatic rebalancing. They are not part of the orchestrator's pass, so that a dry run terminates. It also removes
// unneeded one-off tasks and versions of secrets and configs, and evaluates the error rates of updates.
func (m *Manager) runTimedWork(ctx context.Context) error {
	const todo = "the leader tries again if it is still due; if this repeats, run 'miniswarm doctor'"
	worthWarning := func(err error) bool { return ctx.Err() == nil && !cluster.Retryable(err) }
	var jobs jobs.Starter
	var rebalancer orchestrator.AutoRebalancer
	var versions contentversions.Sweeper
	for pacing.WaitForBeat(ctx, time.Second) {
		if m.nodeChanged.Swap(false) { // the node may have been drained and activated again since the last tick
			rebalancer = orchestrator.AutoRebalancer{}
		}
		snap, now := m.cfg.Store.Snapshot(), m.cfg.Now()
		// Work whose commit fails stays due.
		commit := func(changes ...cluster.Change) error {
			_, err := m.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes})
			return err
		}
		started, skipped := jobs.Due(snap, now)
		for _, job := range skipped {
			m.cfg.Logger.Warn("scheduled run skipped", "service", job.Spec.Name,
				"reason", "the last run is still going",
				"todo", "to start such runs late instead, use 'miniswarm service update --schedule-overlap queue'")
		}
		for _, job := range started {
			if err := commit(cluster.UpdateOf(job)); err == nil {
				m.cfg.Logger.Debug("scheduled run started", "service", job.Spec.Name,
					"run", job.JobStatus.JobIteration.Index)
			} else if worthWarning(err) {
				m.cfg.Logger.Warn("start of scheduled run not confirmed", "service", job.Spec.Name, "err", err,
					"todo", todo)
			}
		}
		if txn := versions.Due(snap, now); txn != nil {
			if _, err := m.cfg.Store.Propose(ctx, txn); err != nil && worthWarning(err) {
				m.cfg.Logger.Warn("removal of replaced content not confirmed", "err", err, "todo", todo)
			}
		}
		for changes := range slices.Chunk(m.oneOffs.Due(snap, now), maxBatch) {
			if err := commit(changes...); err != nil && worthWarning(err) {
				m.cfg.Logger.Warn("one-off tasks not removed", "err", err, "todo", todo)
			}
		}
		for _, svc := range evaluateErrorRates(snap, m.Usage, now) {
			if err := commit(cluster.UpdateOf(svc)); err == nil {
				m.cfg.Logger.Info("update judged by requests", "service", svc.Spec.Name,
					"result", cmp.Or(svc.UpdateStatus, &swarm.UpdateStatus{}).Message, "rejected", svc.RejectedVersions)
			} else if worthWarning(err) {
				m.cfg.Logger.Warn("judgement of update not confirmed", "service", svc.Spec.Name, "err", err, "todo", todo)
			}
		}
		if !rebalancer.Next(snap).IsZero() {
			snap = m.measured(snap)
		}
		for moves := range slices.Chunk(rebalancer.Due(snap, now), maxBatch) {
			var changes []cluster.Change
			for _, move := range moves {
				changes = append(changes, move.Change())
			}
			if err := commit(changes...); err == nil {
				m.cfg.Logger.Info("automatic rebalance started", "moves", len(moves))
			} else if worthWarning(err) {
				m.cfg.Logger.Warn("start of automatic rebalance not confirmed", "err", err, "todo", todo)
			}
		}
	}
	return context.Cause(ctx)
}
