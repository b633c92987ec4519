package dispatcher

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// status returns the status of the node while it has this session.
func (s *session) status() swarm.NodeStatus {
	status := swarm.NodeStatus{State: swarm.NodeStateReady, Addr: s.addr}
	if s.engineGone.Load() {
		status.Message = cluster.EngineGoneMessage
	}
	return status
}
