package dispatcher

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/service/readiness"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// replica is a running task with an address. A replica that is stopping gets no new connections, but keeps those it
// has until it ends, so that requests complete. A starting task that is unproven counts as a suspect replica.
type replica struct {
	backend           protocol.Backend // without Draining, Own, Slot and the ports of domains
	task              *cluster.Task
	slot              string
	group             *replicaGroup
	stopping, suspect bool
}

// isReplica reports whether a task's container may get connections.
func isReplica(t *cluster.Task) bool {
	return t.OneOff == nil && (t.Status.State == swarm.TaskStateRunning || readiness.Unproven(t))
}

// stopping reports whether a task is about to be stopped, by the leader or by its agent.
func stopping(t *cluster.Task) bool { return !t.Wanted() || protocol.Unhealthy(t.Status) }

// readTask adds, changes or removes the replica of a task.
func (s *meshService) readTask(id string, snap *cluster.Snapshot, suspects map[string]bool) {
	if old := s.replicas[id]; old != nil {
		s.count(old, -1)
		delete(s.replicas, id)
	}
	t := snap.Task(id)
	s.readReplacement(id, t)
	if t == nil || !isReplica(t) {
		return
	}
	n := snap.Node(t.NodeID)
	if n == nil || n.NoDataPlane {
		return
	}
	down := n.Status.State == swarm.NodeStateDown
	if down && (protocol.Unhealthy(t.Status) || !orchestrator.Kept(snap, t)) {
		return
	}
	b := protocol.Backend{TaskID: t.ID, NodeID: t.NodeID}
	_, b.IPv6 = protocol.CutIPv6(t.Status.Message)
	if b.Addr, b.Networks = taskAddresses(t); len(b.Networks) > 0 {
		b.Names = taskNames(t) // the ingress network has no names
	} else if b.Addr == "" {
		return
	}
	s.replicas[id] = &replica{
		backend:  b,
		task:     t,
		group:    s.groupOf(taskEndpoints(t, s.obj)),
		slot:     t.SlotName(),
		stopping: stopping(t) && !down,
		suspect:  suspects[n.ID] || down || readiness.Unproven(t),
	}
	s.count(s.replicas[id], 1)
}

func (s *meshService) count(r *replica, by int) {
	r.group.replicas += by
	if !r.stopping && !r.suspect {
		s.serving += by
	}
}

// backend returns the entry of a replica in a service with the given endpoints, or nil if the task is no replica.
func (s *meshService) backend(taskID string, all *protocol.Endpoints) *protocol.Backend {
	r := s.replicas[taskID]
	if r == nil {
		return nil
	}
	b := r.backend
	b.Draining = r.stopping || s.early[taskID] || r.suspect && !s.lastResort
	if s.bySource {
		b.Slot = r.slot
	}
	s.domains.addPorts(&b, r.task)
	if !r.group.endpoints.Equal(all) {
		b.Own = &r.group.endpoints
		if s.alias != "" {
			b.Own = &protocol.Endpoints{Ports: b.Own.Ports, Networks: withAlias(b.Own.Networks, s.alias)}
		}
	}
	return &b
}
