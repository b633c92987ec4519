package restriction

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Ports returns the published ports of a spec.
func Ports(spec *swarm.ServiceSpec) []swarm.PortConfig {
	if spec.EndpointSpec == nil {
		return nil
	}
	return spec.EndpointSpec.Ports
}

// KeepHostAddresses gives the present host addresses to each port of spec that would be open on another one, and
// returns these ports. own are the present ports of the service, and ofStack those that it may take over. mayOpen, if
// not nil, allows exceptions. The slice of ports is replaced, not modified.
func KeepHostAddresses(
	spec *swarm.ServiceSpec, own, ofStack []swarm.PortConfig, mayOpen func(wanted, present swarm.PortConfig) bool,
) (kept []swarm.PortConfig) {
	var ports []swarm.PortConfig
	for _, p := range Ports(spec) {
		replaced := replacedBy(p, own, ofStack, Ports(spec))
		allows := func(q swarm.PortConfig) bool { return cluster.CoversAddresses(q, p) || mayOpen != nil && mayOpen(p, q) }
		if len(replaced) == 0 || cluster.HostAddress(p).IsLoopback() || slices.ContainsFunc(replaced, allows) {
			ports = append(ports, p)
			continue
		}
		for _, q := range replaced {
			bound := cluster.WithHostAddress(p, cluster.HostAddress(q))
			if kept = append(kept, bound); !slices.Contains(ports, bound) && !slices.Contains(Ports(spec), bound) {
				ports = append(ports, bound)
			}
		}
	}
	if len(kept) > 0 {
		spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode, Ports: ports}
	}
	return slices.Compact(kept)
}

// replacedBy returns the present ports whose place p takes: the service's own with its published number, or else with
// its target unless they are still wanted, or else those of the stack that would collide with it.
func replacedBy(p swarm.PortConfig, own, ofStack, wanted []swarm.PortConfig) []swarm.PortConfig {
	var sameNumber, sameTarget []swarm.PortConfig
	for _, q := range own {
		isLike := func(w swarm.PortConfig) bool { return w.PublishedPort == q.PublishedPort && w.Protocol == q.Protocol }
		switch {
		case cluster.Transport(q) != cluster.Transport(p):
		case q.PublishedPort == p.PublishedPort && p.PublishedPort != 0:
			sameNumber = append(sameNumber, q)
		case q.TargetPort == p.TargetPort && !slices.ContainsFunc(wanted, isLike):
			sameTarget = append(sameTarget, q)
		}
	}
	switch {
	case len(sameNumber) > 0:
		return sameNumber
	case len(sameTarget) > 0:
		return sameTarget
	}
	return slices.DeleteFunc(slices.Clone(ofStack), func(q swarm.PortConfig) bool { return !cluster.PortsOverlap(p, q) })
}
