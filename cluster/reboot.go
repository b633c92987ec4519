package cluster

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"
)

// labelRestarting is the engine label that stores [Node.Restarting]. A new field would raise the feature level when a
// daemon stops, and so rule out the downgrade for which it may be stopping. The description that the daemon sends after
// its restart removes the label.
const labelRestarting = "miniswarm.restarting"

// Restarting reports whether the node is expected back soon: its daemon has announced a restart or reboot, or the node
// has not returned yet from an outage of the whole cluster.
func (n *Node) Restarting() bool { return n.Description.Engine.Labels[labelRestarting] != "" }

// WithRestarting returns a node's description with the given value for [Node.Restarting].
func WithRestarting(d swarm.NodeDescription, restarting bool) swarm.NodeDescription {
	if _, has := d.Engine.Labels[labelRestarting]; has == restarting {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, labelRestarting)
	if restarting {
		labels[labelRestarting] = "true"
	}
	d.Engine.Labels = labels
	return d
}
