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

// A replica's implicit data is its anonymous volumes and writable uploaded files, which its next task on the same node
// inherits. The data becomes stale once the replica runs on another node. See package replicadata.

// maxPathsLength limits what a node can add to a stored task.
const maxPathsLength = 1024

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
		if o.ID != t.ID && o.ServiceID == t.ServiceID && o.NodeID == t.NodeID && !replicadata.Stale(o) {
			return withLabel(t, replicadata.LabelStart, replicadata.Inherit)
		}
	}
	return withLabel(t, replicadata.LabelStart, replicadata.Fresh)
}

// hasStaleData reports whether the task's node must delete its implicit data.
func hasStaleData(t *cluster.Task, snap *cluster.Snapshot) bool {
	// A task that is withdrawn before its start is also removed, but its replica stays.
	hadData := t.Labels[replicadata.LabelStale] != "" || t.Labels[replicadata.LabelPaths] != ""
	return hadData && replicadata.Stale(t) && replicadata.Kept(snap, snap.Service(t.ServiceID))
}

// storeReplicaData stores the paths at which tasks report implicit data. They must be stored before the task states of
// the same reports, on which the planner acts.
func (s *session) storeReplicaData(ctx context.Context, batch []protocol.Status) error {
	reported := make(map[string]string)
	for _, r := range batch {
		for _, t := range r.Tasks {
			if paths := strings.Join(t.ImplicitData, ", "); t.ImplicitData != nil {
				reported[t.ID] = strings.ToValidUTF8(paths[:min(len(paths), maxPathsLength)], "")
			}
		}
	}
	for {
		snap, txn := s.d.cfg.Store.Snapshot(), &cluster.Txn{Time: time.Now()}
		for id, paths := range reported {
			t := snap.Task(id)
			if t != nil && t.NodeID == s.nodeID && !replicadata.Stale(t) && t.Labels[replicadata.LabelPaths] != paths {
				txn.Changes = append(txn.Changes, cluster.UpdateOf(withLabel(t, replicadata.LabelPaths, paths)))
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
