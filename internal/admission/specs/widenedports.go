package specs

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
)

// WidenedPorts returns a warning for each port that an update opens beyond its host address.
func WidenedPorts(before, after swarm.ServiceSpec) (warnings []string) {
	for _, p := range restriction.KeepHostAddresses(&after, restriction.Ports(&before), nil, nil) {
		warnings = append(warnings, fmt.Sprintf("the container's port %d/%s is no longer published on %s only; "+
			"if that is not intended, publish it with that address again",
			p.TargetPort, cluster.Transport(p), cluster.HostAddress(p)))
	}
	return warnings
}

// HostModeWarnings returns a warning for each port that an update takes from the routing mesh to host mode. The mesh
// releases it at once, because no container could bind it otherwise.
func HostModeWarnings(old *cluster.Service, spec swarm.ServiceSpec) (warnings []string) {
	if spec.EndpointSpec == nil {
		return nil
	}
	for _, p := range spec.EndpointSpec.Ports {
		wasOnMesh := func(held swarm.PortConfig) bool { return onMesh(held) && cluster.PortsOverlap(held, p) }
		if !onMesh(p) && slices.ContainsFunc(heldPorts(old), wasOnMesh) {
			warnings = append(warnings, fmt.Sprintf("port %d/%s of service %s changes to host mode, so it closes on "+
				"all nodes at once, and reopens only where a new replica runs; to avoid downtime, add a host-mode "+
				"port with another number instead, and move clients to it",
				p.PublishedPort, cluster.Transport(p), spec.Name))
		}
	}
	return warnings
}
