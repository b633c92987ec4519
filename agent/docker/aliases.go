package docker

import (
	"context"
	"net"
	"net/netip"

	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
)

// This file has the public names whose implementation is in a package below internal/. See there for their methods.

// Announce tells a running container's neighbors the addresses of each device that has one of these IPv4 addresses.
// Neighbors learn its MAC address from that, and bridges and VXLAN devices learn where it is.
func Announce(containerID string, pid int, addrs []netip.Addr) error {
	return namespaces.Announce(containerID, pid, addrs)
}

// DialInside connects to a port of a running container, from inside its network namespace. So it also reaches a program
// that listens on localhost only. It tries no other addresses than the container's own.
func DialInside(ctx context.Context, containerID string, pid int, port uint16) (conn *net.TCPConn, err error) {
	return namespaces.DialInside(ctx, containerID, pid, port)
}
