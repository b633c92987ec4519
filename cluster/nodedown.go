package cluster

import "github.com/docker/docker/api/types/swarm"

// These status messages of a Down node are stored and compared, so they must never be reworded.
const (
	// DaemonStoppedMessage marks a node that is [Node.DaemonStopped].
	DaemonStoppedMessage = "the daemon has stopped, and its containers keep running without DNS"
	// NodeLeftMessage marks a node that has left its cluster.
	NodeLeftMessage = "the node has left the cluster"
)

// DaemonStopped reports whether the node is down only because its daemon has stopped gracefully within the last minute.
// It gets no new tasks, and keeps those that it runs.
func (n *Node) DaemonStopped() bool {
	return n.Status.State == swarm.NodeStateDown && n.Status.Message == DaemonStoppedMessage
}

// Failed reports whether the node is down, and its containers are not known to run. n may be nil.
func (n *Node) Failed() bool {
	return n != nil && n.Status.State == swarm.NodeStateDown && !n.DaemonStopped()
}
