package docker

import (
	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/nft"
)

// Redirect installs NAT rules in a running container's network namespace. They translate its ingress address to the
// address of its host name, for programs that listen only on the latter; see redirect.go.
func Redirect(containerID string, pid int, r nft.Redirect) error {
	return namespaces.InNetwork(containerID, pid, func() error { return ingress.ApplyRedirect(r) })
}
