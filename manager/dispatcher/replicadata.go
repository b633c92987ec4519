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

// withLabel returns a copy of a task with a label, or without it if the value is empty.
func withLabel(t *cluster.Task, key, value string) *cluster.Task {
	out := *t
	out.Labels = make(map[string]string, len(t.Labels)+1)
	maps.Copy(out.Labels, t.Labels)
	if out.Labels[key] = value; value == "" {
		delete(out.Labels, key)
	}
	return &out
}

// withReplicaData returns the task with [replicadata.LabelStart], if its service keeps such data.
func withReplicaData(t *cluster.Task, snap *cluster.Snapshot) *cluster.Task {
	if !replicadata.Kept(snap, snap.Service(t.ServiceID)) {
		return t
	}
	tasks := snap.TasksOfSlot(t.ServiceID, t.Slot)
	if isGlobal := t.Slot == 0; isGlobal {
		tasks = snap.TasksOfNode(t.NodeID)
	}
	for o := range tasks {
		isPredecessor := o.ID != t.ID && o.ServiceID == t.ServiceID && o.NodeID == t.NodeID
		if isPredecessor && !replicadata.Stale(o) {
			return withLabel(t, replicadata.LabelStart, replicadata.Inherit)
		}
	}
	return withLabel(t, replicadata.LabelStart, replicadata.Fresh)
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
