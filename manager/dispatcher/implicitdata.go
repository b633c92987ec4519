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
	"github.com/miniswarm/miniswarm/internal/volume/implicitdata"
)

// A replica's implicit data is its anonymous volumes and writable uploaded files, which its next task on the same node
// inherits. The data becomes stale once the replica runs on another node. See package implicitdata.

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

// withImplicitData returns the task with [implicitdata.LabelStart], if its service keeps such data.
func withImplicitData(t *cluster.Task, snap *cluster.Snapshot) *cluster.Task {
	if !implicitdata.Kept(snap, snap.Service(t.ServiceID)) {
		return t
	}
	tasks := snap.TasksOfSlot(t.ServiceID, t.Slot)
	if isGlobal := t.Slot == 0; isGlobal {
		tasks = snap.TasksOfNode(t.NodeID)
	}
	for o := range tasks {
		if o.ID != t.ID && o.ServiceID == t.ServiceID && o.NodeID == t.NodeID && !implicitdata.Stale(o) {
			return withLabel(t, implicitdata.LabelStart, implicitdata.Inherit)
		}
	}
	return withLabel(t, implicitdata.LabelStart, implicitdata.Fresh)
}

// hasStaleData reports whether the task's node must delete its implicit data.
func hasStaleData(t *cluster.Task, snap *cluster.Snapshot) bool {
	// A task that is withdrawn before its start is also removed, but its replica stays.
	hadData := t.Labels[implicitdata.LabelStale] != "" || t.Labels[implicitdata.LabelPaths] != ""
	return hadData && implicitdata.Stale(t) && implicitdata.Kept(snap, snap.Service(t.ServiceID))
}

// storeImplicitData stores the paths at which tasks report implicit data. They must be stored before the task states of
// the same reports, on which the planner acts.
func (s *session) storeImplicitData(ctx context.Context, batch []protocol.Status) error {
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
			if t != nil && t.NodeID == s.nodeID && !implicitdata.Stale(t) && t.Labels[implicitdata.LabelPaths] != paths {
				txn.Changes = append(txn.Changes, cluster.UpdateOf(withLabel(t, implicitdata.LabelPaths, paths)))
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
