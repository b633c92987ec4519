package dispatcher

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// portClaims decides whether, during an update, old replicas keep a published port that their service's new spec lacks.
// They keep the port until any service's spec asks for it. That includes host mode: no container can bind a port that
// the routing mesh has opened.
type portClaims struct {
	specs map[publishedPort]int    // how many specs have the port
	kept  map[publishedPort]string // id of the service whose old replicas keep the port
}

func (c portClaims) count(s *cluster.Service, by int) {
	for _, p := range claimedPorts(s) {
		key := publishedPortOf(p)
		if c.specs[key] += by; c.specs[key] == 0 {
			delete(c.specs, key)
		}
	}
}

// claimedPorts returns the published ports of a service, and for one with a domain those of the proxy.
func claimedPorts(s *cluster.Service) []swarm.PortConfig {
	if !cluster.HasDomain(s.Spec.Labels) {
		return s.Endpoint.Ports
	}
	return append(slices.Clip(s.Endpoint.Ports), swarm.PortConfig{PublishedPort: 80}, swarm.PortConfig{PublishedPort: 443})
}

// publishedPort is a port on any of its host addresses.
type publishedPort struct {
	protocol swarm.PortConfigProtocol
	number   uint32
}

func publishedPortOf(p swarm.PortConfig) publishedPort {
	return publishedPort{cluster.Transport(p), p.PublishedPort}
}

// narrowsAddresses reports whether a spec's ports publish the target of an old port on fewer addresses. The old port
// then closes at once, and not when its last replica ends.
func narrowsAddresses(spec []swarm.PortConfig, old swarm.PortConfig) bool {
	return slices.ContainsFunc(spec, func(p swarm.PortConfig) bool {
		return p.TargetPort == old.TargetPort && cluster.Transport(p) == cluster.Transport(old) &&
			!cluster.CoversAddresses(p, old)
	})
}

func (s *meshService) releasePorts(claims portClaims) {
	for _, key := range s.kept {
		delete(claims.kept, key)
	}
	s.kept = nil
}
