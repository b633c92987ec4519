package dispatcher

import (
	"cmp"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// portClaims decides whether old replicas keep a published port that their service has given up. They keep the port
// until a spec asks for it. That includes host mode: no container can bind a port that the mesh holds.
type portClaims struct {
	specs map[publishedPort]int    // how many specs have the port
	kept  map[publishedPort]string // id of the service whose old replicas keep the port
}

func (c portClaims) count(s *cluster.Service, by int) {
	for _, p := range s.Endpoint.Ports {
		key := publishedPortOf(p)
		if c.specs[key] += by; c.specs[key] == 0 {
			delete(c.specs, key)
		}
	}
}

type publishedPort struct {
	protocol swarm.PortConfigProtocol
	number   uint32
}

func publishedPortOf(p swarm.PortConfig) publishedPort {
	return publishedPort{cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP), p.PublishedPort}
}

func (s *meshService) releasePorts(claims portClaims) {
	for _, key := range s.kept {
		delete(claims.kept, key)
	}
	s.kept = nil
}
