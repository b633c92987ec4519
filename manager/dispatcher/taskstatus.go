package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file commits what an agent sends in its session: reports, which are numbered lists of task states, and repeated
// hello messages, which carry a changed description of the node.

// storeDescription stores a changed description of the node, and whether its engine is gone.
func (s *session) storeDescription(ctx context.Context, h *protocol.Hello) error {
	if err := s.adoptVolumeHistory(ctx, h); err != nil {
		return err
	}
	patch := cluster.NodePatch{Description: s.description(h)}
	if s.engineGone.Swap(h.EngineGone) != h.EngineGone {
		patch.Status = new(s.status())
	}
	change := cluster.PatchNode(s.nodeID, patch)
	_, err := s.d.cfg.Store.Propose(ctx, &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{change}})
	if err != nil {
		return fmt.Errorf("cannot save the description of node %s: %w", s.nodeID, err)
	}
	return nil
}

// storeReports stores the node's reports and has the writer acknowledge them. All waiting reports go into one
// transaction.
func (s *session) storeReports(ctx context.Context) error {
	for {
		var batch []protocol.Status
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-s.reports:
			batch = append(batch, r)
		}
		for more := true; more; {
			select {
			case r := <-s.reports:
				batch = append(batch, r)
			default:
				more = false
			}
		}
		if err := s.awaitMinFeatureLevel(ctx); err != nil {
			return err
		}
		if err := s.storeReplicaData(ctx, batch); err != nil {
			return err
		}
		err := s.commitReports(ctx, batch)
		for cluster.Retryable(err) { // patches never conflict, but raising the cluster's feature level can
			err = s.commitReports(ctx, batch)
		}
		if err != nil {
			return err
		}
		s.reportsStored.Store(batch[len(batch)-1].Seq)
		s.wakeWriter()
	}
}

// commitReports stores the reported states of this node's tasks. As in Swarm, the whole batch is refused if it has a
// report about another node's task.
func (s *session) commitReports(ctx context.Context, batch []protocol.Status) error {
	now := time.Now()
	txn := &cluster.Txn{Time: now}
	snap := s.d.cfg.Store.Snapshot()
	for _, r := range batch {
		for _, t := range r.Tasks {
			stored := snap.Task(t.ID)
			if stored == nil {
				continue
			}
			if stored.NodeID != s.nodeID {
				return fmt.Errorf("the leader disconnected node %s for reporting on task %s, "+
					"which is not assigned to that node; the task is not affected", s.nodeID, t.ID)
			}
			if sameStatus(stored.Status, t.Status) {
				continue
			}
			t = s.d.withCutRequests(stored, t)
			patch := cluster.TaskPatch{
				Status: &t.Status, Details: t.Details, AppliedAt: now,
				RunningSince: outcome.RunningSince(snap, stored, t.Status),
			}
			txn.Changes = append(txn.Changes, cluster.PatchTask(t.ID, patch))
		}
	}
	if len(txn.Changes) == 0 {
		return nil
	}
	if _, err := s.d.cfg.Store.Propose(ctx, txn); err != nil {
		return explainedError{
			fmt.Errorf("cannot save the states of %d tasks of node %s: %w", len(txn.Changes), s.nodeID, err),
		}
	}
	return nil
}

// awaitMinFeatureLevel waits while an old manager blocks changes. A refusal would end the session.
func (s *session) awaitMinFeatureLevel(ctx context.Context) error {
	for s.d.cfg.Store.Snapshot().CheckMinFeatureLevel() != nil {
		if !retry.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}

func sameStatus(a, b swarm.TaskStatus) bool {
	return a.State == b.State && a.Err == b.Err && a.Message == b.Message && a.Timestamp.Equal(b.Timestamp)
}
