package members

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// Repository returns a container's image without its tag and digest, or "" if container is nil.
func Repository(container *swarm.ContainerSpec) string {
	if container == nil {
		return ""
	}
	name, _ := imageref.Split(container.Image)
	return strings.TrimPrefix(name, cluster.ImageHost+"/")
}
