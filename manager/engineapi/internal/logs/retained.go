package logs

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// With log retention, nodes keep the logs of removed tasks. This file reads those retained logs.

// noTask replaces the task id in a request for a node's retained logs: those of removed tasks. Its value is
// transmitted, and so keeps the former term.
const noTask = "kept"

// retainingNodes returns the nodes that may have retained logs, those of removed tasks, for a query.
func retainingNodes(snap *cluster.Snapshot, q Query, subject Subject) (nodes []*cluster.Node) {
	var labels map[string]string
	if c := snap.Cluster(); c != nil {
		labels = c.Spec.Labels
	}
	age := settings.LogLimitsOf(labels).Age
	if !q.ReachesBack() || q.Tail == "0" || subject.Kind == cluster.KindTask && !subject.Removed || age == 0 {
		return nil
	}
	since := later(q.Since, time.Now().Add(-age))
	for n := range snap.Nodes() {
		if !DownSince(n, since) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// DownSince reports whether a node has been down since before a time. It has no lines from then on, and should not make
// every command for logs fail.
func DownSince(n *cluster.Node, since time.Time) bool {
	return n.Status.State == swarm.NodeStateDown && n.UpdatedAt.Before(since)
}

// retainedHistories starts to read the logs of removed tasks, with one history for each node. A task may be removed
// while it is read. So the existing tasks must have advanced once, which tells whether their containers were still
// there.
func (s *Stream) retainedHistories(ctx context.Context, snap *cluster.Snapshot, existing []*history) (all []*history) {
	retained := &protocol.KeptLogs{Until: s.query.Until, TailOfAll: s.query.countsTogether()}
	if s.subject.Removed {
		retained.Task = s.subject.ID
	} else if retained.Services = slices.Sorted(maps.Keys(s.subject.Sources(snap))); len(retained.Services) == 0 {
		return nil
	}
	shown := map[string]bool{}
	for _, h := range existing {
		shown[h.task.ID] = h.open || h.err == nil
	}
	req := s.query.request(noTask, s.query.Since)
	req.Kept = retained
	for _, n := range retainingNodes(snap, s.query, s.subject) {
		var last *cluster.Task
		taskOf := func(m protocol.LogMessage) *cluster.Task {
			if m.Task == nil || shown[m.Task.ID] {
				return nil
			}
			if last == nil || last.ID != m.Task.ID {
				last = removedTask(snap, n.ID, *m.Task)
			}
			return last
		}
		h := &history{retainedOn: n, rank: len(existing) + len(all), lines: make(chan line, taskBuffer)}
		h.task = removedTask(snap, n.ID, protocol.RemovedTask{ID: noTask})
		if len(retained.Services) > 0 {
			h.task = removedTask(snap, n.ID, protocol.RemovedTask{ID: noTask, ServiceID: retained.Services[0]})
		}
		all = append(all, h)
		s.readers.Go(func() { s.readHistory(ctx, h, req, taskOf) })
	}
	return all
}

// retainedLogsProblem says whose retained logs are missing.
func retainedLogsProblem(h *history) string {
	if h.retainedOn.Status.State == swarm.NodeStateDown {
		return fmt.Sprintf("node %s is down, and may have logs of removed tasks", h.retainedOn.Name())
	}
	return fmt.Sprintf("logs of removed tasks on %s: %v", h.retainedOn.Name(), h.err)
}

// removedTask returns as much of a task as the prefix of its lines needs.
func removedTask(snap *cluster.Snapshot, nodeID string, r protocol.RemovedTask) *cluster.Task {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.Slot, t.NodeID = r.ID, r.ServiceID, r.Slot, nodeID
	t.DesiredState, t.Status.State = swarm.TaskStateRemove, swarm.TaskStateRemove
	if r.OneOff {
		t.ServiceID, t.OneOff = "", &cluster.OneOff{ServiceID: r.ServiceID}
	}
	if svc := snap.Service(r.ServiceID); svc != nil {
		t.ServiceAnnotations.Name = svc.Spec.Name
	}
	return t
}

var removedRef = regexp.MustCompile(`^(\w+)\.removed\.(\d{1,9})$`)

// refOf returns what Docker's endpoints call a task in the details of its lines. Docker's command inspects that to
// print the id and the slot, and gives up if it finds nothing. So the reference to a removed task has both in it.
func refOf(t *cluster.Task) string {
	if t.Status.State == swarm.TaskStateRemove {
		return t.ID + ".removed." + strconv.Itoa(t.Slot)
	}
	return t.ID
}

// RemovedTask returns the task that a reference in the details of a retained line describes, or nil for any other text.
func RemovedTask(snap *cluster.Snapshot, ref string) *cluster.Task {
	m := removedRef.FindStringSubmatch(ref)
	if m == nil {
		return nil
	}
	slot, _ := strconv.Atoi(m[2]) // has only digits
	return removedTask(snap, "", protocol.RemovedTask{ID: m[1], Slot: slot})
}
