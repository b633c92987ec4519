package compose

import (
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// OnNodeNetwork converts an attachment of the service with that key to one for a node's own bridge. The engine knows
// the network by its name as written, and knows nothing of the label for container_name.
func OnNodeNetwork(s *Stack, key string, a swarm.NetworkAttachmentConfig) swarm.NetworkAttachmentConfig {
	a.Target = EngineName(s, a.Target)
	if name := s.services[key].ContainerName; name != "" && !slices.Contains(a.Aliases, name) {
		a.Aliases = append(slices.Clip(a.Aliases), name)
	}
	return a
}

// EngineName returns the name as written of the network that has this name in the cluster.
func EngineName(s *Stack, name string) string {
	return s.writtenName(s.Name, "networks", s.KeyOf(s.Name, "networks", name))
}

// FixedAddresses returns those of the service with that key on a network in an engine, or nil.
func FixedAddresses(s *Stack, key, name string) *network.EndpointIPAMConfig {
	n := mapping(mapping(s.services[key].raw["networks"])[NetworkKey(s, name)])
	v4, _ := n["ipv4_address"].(string)
	v6, _ := n["ipv6_address"].(string)
	if v4+v6 == "" {
		return nil
	}
	return &network.EndpointIPAMConfig{IPv4Address: v4, IPv6Address: v6}
}

// NetworkKey returns the key of the network that has this name in an engine.
func NetworkKey(s *Stack, name string) string {
	return s.KeyOf(s.Name, "networks", shortened(s.Name, withoutDots(name)))
}
