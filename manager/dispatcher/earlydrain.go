package dispatcher

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// In a stop-first update, a replica is drained (removed from all nodes' routes, see drain.go) and stopped once its
// replacement has a container. A large service drains early, while that container is still being created. So the drain,
// which takes longer with more nodes, adds little to each step. If the replacement fails, the replica gets connections
// again.

const (
	// A service drains early if at least minEarlyService replicas serve, and at most one in earlyShare is affected.
	minEarlyService = 50
	earlyShare      = 5
)

// preparing reports whether an update has given the task to a node, where it waits for the old replica to stop.
func preparing(t *cluster.Task) bool {
	return t != nil && t.Replaces != "" && t.DesiredState == swarm.TaskStateReady && t.StartAfter.IsZero() &&
		!cluster.Before(t.Status.State, swarm.TaskStateAssigned) && cluster.Before(t.Status.State, swarm.TaskStateRunning)
}

// readReplacement records whether a task is being prepared. t is nil if the task was removed.
func (s *meshService) readReplacement(id string, t *cluster.Task) {
	if preparing(t) {
		s.replaces[id] = t.Replaces
	} else {
		delete(s.replaces, id)
	}
}

// stoppedEarly returns the replicas that were drained early and are to stop now. Their events may still be on the way,
// while their sessions have already told them to stop. They must not get connections again.
func (s *meshService) stoppedEarly(snap *cluster.Snapshot) (ids []string) {
	for id := range s.early {
		if r, t := s.replicas[id], snap.Task(id); r != nil && !r.stopping && (t == nil || stopping(t)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// mayDrainEarly reports whether the service can do without the replicas that are being replaced. It cannot if its
// replicas differ in their endpoints: the last ones with some port or alias might be among them.
func (s *meshService) mayDrainEarly() bool {
	return outcome.IsUpdating(s.obj.Service) &&
		len(s.groups) == 1 && s.serving >= max(minEarlyService, earlyShare*len(s.replaces))
}

// chooseEarly decides which replicas are drained early, and returns those for which the decision has changed.
func (s *meshService) chooseEarly() (changed []string) {
	before := s.early
	s.early = nil
	if s.mayDrainEarly() {
		s.early = make(map[string]bool, len(s.replaces))
		for _, id := range s.replaces {
			if s.early[id] = true; !before[id] {
				changed = append(changed, id)
			}
		}
	}
	for id := range before {
		if !s.early[id] {
			changed = append(changed, id)
		}
	}
	return changed
}

// trackEarlyDrainsLocked begins to count acknowledgements for the replicas that an update drains early. It forgets
// the acknowledgements for a replica that gets connections again.
func (d *Dispatcher) trackEarlyDrainsLocked(update *protocol.Mesh) {
	maps.DeleteFunc(d.drains, func(id string, dr *drain) bool { return dr.early() && d.mesh.serves(dr.serviceID, id) })
	for _, c := range update.Backends {
		s := d.mesh.services[c.ServiceID]
		for _, id := range c.Drain {
			if s.early[id] && d.drains[id] == nil {
				d.drains[id] = &drain{nodeID: s.replicas[id].backend.NodeID, serviceID: c.ServiceID, seq: update.Seq}
			}
		}
	}
}
