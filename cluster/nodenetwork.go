package cluster

import "github.com/docker/docker/api/types/swarm"

// LabelNodeNetworks is a container label that "stack deploy" writes. It lists the bridge networks of a node's own
// Docker Engine that the containers join.
const LabelNodeNetworks = "io.miniswarm.node-networks"

// HasNodeNetworks reports whether a container joins a bridge network of its node. c may be nil.
func HasNodeNetworks(c *swarm.ContainerSpec) bool {
	return c != nil && c.Labels[LabelNodeNetworks] != ""
}
