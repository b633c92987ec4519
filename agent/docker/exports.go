package docker

import (
	"context"
	"net"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// This file has what packages agent and node need of packages bridges and namespaces, which they cannot import.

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

// Networks makes and removes the engine's networks for the cluster's networks, on one node. Tasks use it when they
// are prepared, and the data plane uses it as ingress.Networks. It is safe for concurrent use.
type Networks = bridges.Networks

// NewNetworks returns the networks of a node on an engine.
func NewNetworks(e engineclient.Engine, nodeID string) *Networks {
	return bridges.NewNetworks(e, nodeID)
}

// ErrOccupied matches errors that mean that an old network must be removed first, and still has containers. Repeat the
// step.
var ErrOccupied = bridges.ErrOccupied

// Bridge returns the bridge network that the engine needs for a network of the cluster. gateway is this node's
// address in the network, with the prefix length. Without a data plane gateway is invalid, and the engine chooses
// bridge and subnet.
func Bridge(n swarm.Network, gateway netip.Prefix) ingress.BridgeNetwork {
	return bridges.Bridge(n, gateway)
}

// NetworkMTU returns the MTU inside containers: the driver option's value less the overhead of VXLAN, as in Swarm.
func NetworkMTU(n swarm.Network) int { return bridges.NetworkMTU(n) }

// HasDevice reports whether this machine has a network device of that name. If it cannot tell, it returns true.
func HasDevice(name string) bool { return bridges.HasDevice(name) }
