package docker

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/nft"
)

// Redirect applies r to a running container.
func Redirect(containerID string, pid int, r nft.Redirect) error {
	return inNetworkNamespace(containerID, pid, func() error { return ingress.ApplyRedirect(r) })
}

// inNetworkNamespace runs f on a thread that has the network of a running container.
func inNetworkNamespace(containerID string, pid int, f func() error) error {
	namespace, err := openNamespace(containerID, pid, "net")
	if err != nil {
		return fmt.Errorf("find the container's network: %w", err)
	}
	defer unix.Close(namespace)
	return onOwnThread(func() error {
		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the container's network: %w", err)
		}
		return f()
	})
}
