package specs

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// WidenedPorts returns a warning if a change opens on all addresses what had a host address. That is easy to miss in a
// rollback, and when docker stack deploy drops the addresses of a file. Both arguments may be nil.
func WidenedPorts(before, after *swarm.EndpointSpec) (warnings []string) {
	if before == nil || after == nil {
		return nil
	}
	for _, old := range before.Ports {
		addr := cluster.HostAddress(old)
		wide := func(p swarm.PortConfig) bool {
			return p.TargetPort == old.TargetPort && p.Protocol == cluster.Transport(old)
		}
		if addr.IsValid() && slices.ContainsFunc(after.Ports, wide) && !slices.ContainsFunc(before.Ports, wide) {
			return []string{fmt.Sprintf("the container's port %d/%s was published on %s only, "+
				"and is now open on every address; if that is not intended, publish it with its address again",
				old.TargetPort, cluster.Transport(old), addr)}
		}
	}
	return nil
}
