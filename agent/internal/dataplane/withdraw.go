package dataplane

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Withdraw stops this node from opening connections to one of its own replicas, at once and without a leader. It is for
// a replica that is unhealthy or has exited, and overrides the leader's routing table.
func (s *Syncer) Withdraw(serviceID, taskID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.withdrawn[taskID] = serviceID
	s.cfg.Triggers.Routes.Send()
}

// Forget ends the effect of Withdraw for a task that the managers have removed.
func (s *Syncer) Forget(taskID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.withdrawn, taskID)
}

// servicesLocked returns the services of the table, with withdrawn replicas as draining.
func (s *Syncer) servicesLocked() []protocol.MeshService {
	if s.table == nil {
		return nil
	}
	serves := func(b protocol.Backend) bool {
		return !b.Draining && b.NodeID == s.cfg.NodeID && s.withdrawn[b.TaskID] != ""
	}
	var update protocol.Mesh
	seen := map[string]bool{}
	for _, id := range s.withdrawn {
		// Leaders of the first release do not sort replicas, so they cannot be looked up by id.
		if service := s.table.Service(id); !seen[id] && service != nil && slices.ContainsFunc(service.Backends, serves) {
			changed := *service
			changed.Backends = slices.Clone(service.Backends)
			for i, b := range changed.Backends {
				changed.Backends[i].Draining = b.Draining || serves(b)
			}
			update.Services = append(update.Services, changed)
		}
		seen[id] = true
	}
	return s.table.Apply(&update).Services
}
