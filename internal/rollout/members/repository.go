package members

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Repository returns a container's image without its tag and digest, or "" if container is nil.
func Repository(container *swarm.ContainerSpec) string {
	if container == nil {
		return ""
	}
	name, _, _ := strings.Cut(container.Image, "@")
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		name = name[:colon]
	}
	return strings.TrimPrefix(name, cluster.ImageHost+"/")
}
