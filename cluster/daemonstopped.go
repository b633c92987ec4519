package cluster

import "github.com/docker/docker/api/types/swarm"

// DaemonStoppedMessage is the status message of a node that is [Node.DaemonStopped]. It is stored and compared, so it
// must never be reworded. A new field would raise the feature level whenever a daemon restarts. To a leader of an
// earlier release, the node is simply down.
const DaemonStoppedMessage = "the daemon has stopped, and its containers keep running without DNS"

// DaemonStopped reports whether the node is down only because its daemon has stopped gracefully within the last minute.
// It gets no new tasks, and keeps those that it runs.
func (n *Node) DaemonStopped() bool {
	return n.Status.State == swarm.NodeStateDown && n.Status.Message == DaemonStoppedMessage
}

// Failed reports whether the node is down, and its containers are not known to run. n may be nil.
func (n *Node) Failed() bool {
	return n != nil && n.Status.State == swarm.NodeStateDown && !n.DaemonStopped()
}
