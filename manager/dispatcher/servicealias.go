package dispatcher

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// withAlias returns the networks with one more alias on each. The setting alias names the service, so unlike an alias
// in its spec it also leads to replicas that were started without it.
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
