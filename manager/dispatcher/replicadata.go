package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Replica volumes are a replica's anonymous volumes and writable uploaded files (package replicadata). This file tells
// nodes which tasks get them, and stores what the nodes report about them.

// maxPathsLength limits what a node can add to a stored task.
const maxPathsLength = 16 << 10

// nodesOfOnlyReplica returns the nodes that may have to learn that a service was scaled down to one replica.
func nodesOfOnlyReplica(snap *cluster.Snapshot, serviceID string) (nodes []string) {
	if s := snap.Service(serviceID); s != nil && replicadata.IsSingle(s) {
		for t := range snap.TasksOfService(s.ID) {
			if t.Wanted() && t.NodeID != "" {
				nodes = append(nodes, t.NodeID)
			}
		}
	}
	return nodes
}

// storeReplicaData stores the replica volumes that tasks report. They must be stored before the task states of the same
// reports, on which the planner acts.
func (s *session) storeReplicaData(ctx context.Context, batch []protocol.Status) error {
	reported := make(map[string]protocol.TaskStatus)
	for _, r := range batch {
		for _, t := range r.Tasks {
			length := len(strings.Join(t.ImplicitData, ", ")) + len(strings.Join(t.WrittenData, ", "))
			if t.ImplicitData != nil && length <= maxPathsLength {
				reported[t.ID] = t
			}
		}
	}
	for {
		snap, txn := s.d.cfg.Store.Snapshot(), &cluster.Txn{Time: time.Now()}
		for id, report := range reported {
			t := snap.Task(id)
			if t == nil || t.NodeID != s.nodeID || replicadata.Stale(t) {
				continue
			}
			next := *t
			next.Labels = replicadata.WithPaths(t.Labels, report.ImplicitData, report.WrittenData)
			if !maps.Equal(next.Labels, t.Labels) {
				txn.Changes = append(txn.Changes, cluster.UpdateOf(&next))
			}
		}
		if len(txn.Changes) == 0 {
			return nil
		}
		if _, err := s.d.cfg.Store.Propose(ctx, txn); err == nil {
			return nil
		} else if !errors.Is(err, cluster.ErrOutOfSequence) && !errors.Is(err, cluster.ErrNotExist) {
			return explainedError{fmt.Errorf("cannot save which tasks of node %s have data: %w", s.nodeID, err)}
		}
	}
}
