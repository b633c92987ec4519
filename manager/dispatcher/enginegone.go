package dispatcher

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// status returns the status to store for a node while it has this session, its connection to the leader. If the node's
// Docker Engine does not respond, only the message says so: the node stays Ready, because it still sends heartbeats and
// routes connections.
func (s *session) status() swarm.NodeStatus {
	status := swarm.NodeStatus{State: swarm.NodeStateReady, Addr: s.addr}
	if s.engineGone.Load() {
		status.Message = cluster.EngineGoneMessage
	}
	return status
}
