package dispatcher

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file decides which tasks are backends in the routing table, and which of them get new connections. A replica is
// suspect if its node has missed heartbeats or is Down, or if the error rate limit has rejected its version. It is then
// used only if no other replica serves. A task is unproven if its container has run for a few seconds, but has not
// passed its readiness check.

// replica is a running task with an address. A replica that is stopping gets no new connections, but keeps those it
// has until it ends, so that requests complete. A starting task that is unproven counts as a suspect replica.
// Any other starting task is reached only inside its networks, and only while no replica serves: its health check may
// need its peers.
type replica struct {
	backend           protocol.Backend // without Draining, Own, Slot and the ports of domains
	task              *cluster.Task
	slot              string
	group             *replicaGroup
	stopping, suspect bool
	starting          bool
	// failingOver is set if its node is Down and its replacement has another. It is then listed only while no replica
	// serves, so that clients who can be served elsewhere do not wait on their open connections.
	failingOver bool
	// founding is set if the task was starting while no replica served. It then stays in the DNS records of tasks.NAME
	// for peer discovery. Otherwise the first member to become healthy would hide the others from each other.
	founding bool
}

// isReplica reports whether a task's container may get connections.
func isReplica(t *cluster.Task) bool {
	return t.OneOff == nil && (t.Status.State == swarm.TaskStateRunning || readiness.Unproven(t))
}

// isStarting reports whether a task's container is starting, and has yet to become a replica.
func isStarting(t *cluster.Task) bool {
	return t != nil && t.OneOff == nil && t.ServiceID != "" && t.Status.State == swarm.TaskStateStarting && t.Wanted() &&
		!isReplica(t)
}

// stopping reports whether a task is about to be stopped, by the leader or by its agent.
func stopping(t *cluster.Task) bool { return !t.Wanted() || protocol.Unhealthy(t.Status) }

// readTask adds, changes or removes the replica of a task.
func (s *meshService) readTask(id string, snap *cluster.Snapshot, avoids func(*protocol.Backend) bool) {
	old := s.replicas[id]
	if old != nil {
		s.count(old, -1)
		delete(s.replicas, id)
	}
	t := snap.Task(id)
	s.readReplacement(id, t)
	if t == nil || !isReplica(t) && !isStarting(t) {
		return
	}
	n := snap.Node(t.NodeID)
	if n == nil || n.NoDataPlane {
		return
	}
	down := n.Failed()
	if down && (protocol.Unhealthy(t.Status) || !orchestrator.Kept(snap, t)) {
		return
	}
	b := protocol.Backend{TaskID: t.ID, NodeID: t.NodeID}
	_, b.IPv6 = protocol.CutIPv6(t.Status.Message)
	if b.Addr, b.Networks = taskAddresses(t); isStarting(t) {
		b.Addr = ""
	}
	if len(b.Networks) > 0 {
		b.Names = taskNames(t) // the ingress network has no DNS names
	} else if b.Addr == "" {
		return
	}
	rejected := slices.Contains(s.obj.RejectedVersions, t.SpecVersion.Index)
	s.replicas[id] = &replica{
		backend:  b,
		task:     t,
		group:    s.groupOf(taskEndpoints(t, s.obj)),
		slot:     t.SlotName(),
		stopping: stopping(t) && !down,
		suspect:  avoids(&b) || down || readiness.Unproven(t) || rejected,
		starting: isStarting(t),
		founding: isStarting(t) && old != nil && old.founding,

		failingOver: down && hasAssignedReplacement(snap, t),
	}
	s.count(s.replicas[id], 1)
}

func (s *meshService) count(r *replica, by int) {
	r.group.replicas += by
	if !r.stopping && !r.suspect && !r.starting {
		s.serving += by
	}
}

// backend returns the entry of a replica in a service with the given endpoints, or nil if the task has none.
func (s *meshService) backend(taskID string, all *protocol.Endpoints) *protocol.Backend {
	r := s.replicas[taskID]
	if r == nil {
		return nil
	}
	if r.failingOver && !s.noneServing {
		return nil
	}
	b := r.backend
	b.Draining = r.stopping || r.starting || s.early[taskID] || r.suspect && !s.noneServing
	b.Inside = r.starting && s.noneServing
	b.Listed = r.founding || b.Draining && !r.stopping && outcome.Held(&r.task.Task)
	if s.bySource {
		b.Slot = r.slot
	}
	if !r.starting { // its node has not reported its exposed ports
		s.domains.addPorts(&b, r.task)
	}
	if !r.group.endpoints.Equal(all) {
		b.Own = &r.group.endpoints
		if s.alias != "" {
			b.Own = &protocol.Endpoints{Ports: b.Own.Ports, Networks: withAlias(b.Own.Networks, s.alias)}
		}
	}
	return &b
}
