package cluster

import "github.com/docker/docker/api/types/swarm"

// LabelNodeNetworks is a container label that "stack deploy" writes. It lists the bridge networks of a node's own
// Docker Engine that the containers join.
const LabelNodeNetworks = "io.miniswarm.node-networks"

// FeatureNodeNetworks is needed of nodes that run a container with [LabelNodeNetworks]. Older ones would ignore it.
var FeatureNodeNetworks = Feature{Level: 8, Name: "joining a node's bridge network"}

// HasNodeNetworks reports whether a container joins a bridge network of its node. c may be nil.
func HasNodeNetworks(c *swarm.ContainerSpec) bool {
	return c != nil && c.Labels[LabelNodeNetworks] != ""
}
