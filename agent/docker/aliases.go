package docker

import (
	"context"
	"net"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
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

// Labels of task containers, as in Docker Swarm (swarm-semantics.md, 11.8). They replace labels of the same name in
// a service's spec.
const (
	LabelNodeID      = engineclient.LabelNodeID
	LabelServiceID   = engineclient.LabelServiceID
	LabelServiceName = engineclient.LabelServiceName
	LabelTask        = engineclient.LabelTask
	LabelTaskID      = engineclient.LabelTaskID
	LabelTaskName    = engineclient.LabelTaskName
)

// Engine is a container engine. Calls may be made concurrently and repeated. Errors match [ErrUnavailable],
// errdefs.ErrNotFound or errdefs.ErrConflict where one of them applies. Arguments are not kept or modified.
type Engine = engineclient.Engine

// ErrUnavailable matches all errors that mean that the engine did not respond: it is down, starting or stopping. The
// call may or may not have had an effect. Repeat it when the engine is back.
var ErrUnavailable = engineclient.ErrUnavailable

// Container is the configuration of a container to create.
type Container = engineclient.Container

// Connection connects a container to a network.
type Connection = engineclient.Connection

// Endpoint is the connection of a container to a network.
type Endpoint = engineclient.Endpoint

// Adapter is the [Engine] for a real Docker Engine. It is safe for concurrent use.
type Adapter = engineclient.Adapter

// Open returns an adapter for the engine at host, such as unix:///var/run/docker.sock or tcp://10.0.0.1:2375. It
// does not connect, so the engine need not run yet.
func Open(host string) (*Adapter, error) { return engineclient.Open(host) }

// ValidAddress reports whether host is an address at which [Open] can reach an engine: unix, tcp or http.
func ValidAddress(host string) bool { return engineclient.ValidAddress(host) }

// CopyEngine adds the calls that copying volumes needs to an adapter. Their errors are as those of [Engine].
type CopyEngine = engineclient.CopyEngine

// ImageStore names, lists and removes the images of an engine. Its errors are as those of [Engine].
type ImageStore = engineclient.ImageStore

// StoredImage is an image in one engine, as opposed to one that the cluster stores.
type StoredImage = engineclient.StoredImage

// NewImageStore returns the images of a real engine. dirs returns the directories of an engine on this machine.
func NewImageStore(a *Adapter, dirs func(system.Info) []string) ImageStore {
	return engineclient.NewImageStore(a, dirs)
}

// EngineName returns the engine's name for the image of a spec.
func EngineName(ref string) string { return engineclient.ImageName(ref) }

// ImageVolumes returns the paths that an image declares as a VOLUME.
func ImageVolumes(ctx context.Context, a *Adapter, ref string) ([]string, error) {
	return engineclient.ImageVolumes(ctx, a, ref)
}

// LimitLogs returns an engine whose new containers have logs of a limited size, unless the container or the engine's
// settings choose a size or another driver. epoch is [Watcher.Epoch].
//
// An engine does not tell its log options, except in a container that it has created. So the first container after
// each start of the engine or the agent is inspected, and created again if it needs the limit.
func LimitLogs(e Engine, epoch func() uint64) Engine { return engineclient.LimitLogs(e, epoch) }

// Rootless reports whether the engine runs without root. Its bridges are then in another network namespace.
func Rootless(info system.Info) bool { return engineclient.Rootless(info) }

// ErrRootless is the reason why a node with a data plane cannot use a rootless engine.
var ErrRootless = engineclient.ErrRootless

// RemappedRoot returns the user and group id on the machine that are root in containers. An engine with --userns-remap
// appends UID.GID to the name of its data directory.
func RemappedRoot(info system.Info) (uid, gid int) { return engineclient.RemappedRoot(info) }

// Labels of the engine's networks that belong to networks of the cluster.
const (
	LabelNetworkNode = engineclient.LabelNetworkNode
	LabelNetworkID   = engineclient.LabelNetworkID
	LabelNetworkName = engineclient.LabelNetworkName
)

// Networks makes and removes the engine's networks for the cluster's networks, on one node. Tasks use it when they
// are prepared, and the data plane uses it as ingress.Networks. It is safe for concurrent use.
type Networks = bridges.Networks

// NewNetworks returns the networks of a node on an engine.
func NewNetworks(e Engine, nodeID string) *Networks { return bridges.NewNetworks(e, nodeID) }

// IPv6 is the part of the data plane that serves IPv6; see ingress.IPv6, which implements it.
type IPv6 = bridges.IPv6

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
