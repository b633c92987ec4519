package docker

import (
	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/nft"
)

// Redirect applies r to a running container.
func Redirect(containerID string, pid int, r nft.Redirect) error {
	return namespaces.InNetwork(containerID, pid, func() error { return ingress.ApplyRedirect(r) })
}
