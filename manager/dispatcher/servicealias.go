package dispatcher

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// withAlias returns the networks of a routing table entry with one more DNS alias on each. The label miniswarm.alias
// uses it to name the service as a whole: unlike an alias in the spec's networks, that name also resolves to replicas
// that were started without it.
func withAlias(networks []protocol.MeshNetwork, alias string) []protocol.MeshNetwork {
	if alias == "" {
		return networks
	}
	all := slices.Clone(networks)
	for _, n := range networks {
		all = withNetwork(all, protocol.MeshNetwork{NetworkID: n.NetworkID, Aliases: []string{alias}})
	}
	return all
}
