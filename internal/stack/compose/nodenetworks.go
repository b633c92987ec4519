package compose

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// OnNodeNetwork converts an attachment of the service with that key to one for a node's own bridge. The engine knows
// the network by its name as written, and knows nothing of the label for container_name.
func OnNodeNetwork(s *Stack, key string, a swarm.NetworkAttachmentConfig) swarm.NetworkAttachmentConfig {
	a.Target = s.writtenName(s.Name, "networks", s.KeyOf(s.Name, "networks", a.Target))
	if name := s.services[key].ContainerName; name != "" && !slices.Contains(a.Aliases, name) {
		a.Aliases = append(slices.Clip(a.Aliases), name)
	}
	return a
}

// NetworkKey returns the key of the network that has this name in an engine.
func NetworkKey(s *Stack, name string) string {
	return s.KeyOf(s.Name, "networks", shortened(s.Name, withoutDots(name)))
}
