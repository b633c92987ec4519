package plan

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// Input is the desired state of one node's network, as the cluster knows it. It is complete: what is not in it must
// not exist on the node.
type Input struct {
	// Self is the node that the plan is for.
	Self Node
	// Peers are all other nodes of the cluster, in any order. Nodes that are down are included, with Alive false,
	// until they leave the cluster.
	Peers []Node
	// Leaderless is set while no leader reports which peers are down. DownAfter is the silence after which the cluster
	// counts a node as down. The Mesh needs both to give up on a peer; the plan itself does not depend on them.
	Leaderless bool
	DownAfter  time.Duration
	// Networks are the overlay networks of this node. At most one of them is the ingress network. Without it no port
	// can be published.
	Networks []Network
	// Ports are the ports that the routing mesh publishes. Every node serves them, with or without a replica.
	Ports []PublishedPort
	// Proxied are the services with domains. The node's own processes reach their replicas; nothing is translated.
	Proxied []Proxied
	// Exempt are the only direct connections between containers on the ingress network that pass.
	Exempt []Loop
	// Virtuals are the virtual IPs of services. Those on other networks than this node's are ignored.
	Virtuals []Virtual
	// Held are the sorted ids of the services whose new TCP connections wait instead of being refused.
	Held []string
	// Queued are the held services that have no running replica. The node keeps the SYNs of their connections.
	Queued []string
	// VXLANPort is the UDP port of the data path; zero means 4789, Swarm's default.
	VXLANPort uint16
	// UnderlayMTU is the smallest MTU of this machine's routes to its peers, or that of a narrow default route; 0 if it
	// is not known. UnderlayDevice leads to the peers. The Mesh sets both.
	UnderlayMTU    int
	UnderlayDevice string
}

// Node is one machine of the cluster.
type Node struct {
	// ID is the node's cluster-wide id.
	ID string
	// Underlay is the address to which other nodes send VXLAN packets (Swarm's data path address).
	Underlay netip.Addr
	// Gateways has the node's own address in each of its networks, by network id. The managers allocate one for each
	// node and network. It is the default gateway of the network's containers on that node.
	Gateways map[string]netip.Addr
	// Alive is false for a node that must get no new connections. Such a node may still send packets to this one.
	Alive bool
	// Suspect is set for a peer whose daemon does not respond. The machine may still be alive: the mesh pings it.
	// Without a leader, the mesh clears Alive if there is no response for [Input.DownAfter].
	Suspect bool
	// Kept is set for a peer that is not Alive, but has replicas that can run nowhere else. They keep their traffic
	// until pings have had no response for [Input.DownAfter]; then the mesh clears Kept.
	Kept bool
	// WireGuard is what the node has announced for tunnels, or nil. It is never modified.
	WireGuard *cluster.WireGuard
	// TunnelAddr is the peer's address inside WireGuard. TunnelOnly is set if networks without encryption use the tunnel
	// too. Sealed is set with it if the reason is a public address, so that no plain text may pass. The Mesh sets them.
	TunnelAddr netip.Addr
	TunnelOnly bool
	Sealed     bool
}

// Network is an overlay network.
type Network struct {
	// ID is the network's cluster-wide id, from which device names are made.
	ID string
	// Name is the network's name as users know it.
	Name string
	// VNI is the VXLAN network identifier, 1 to 1<<24-1.
	VNI uint32
	// Subnet is the same on every node.
	Subnet netip.Prefix
	// Subnet6 is invalid for a network without IPv6. All addresses in an Input are those in Subnet.
	Subnet6 netip.Prefix
	// MTU is the MTU inside containers; zero means 1450, Swarm's default for an underlay of 1500 bytes.
	MTU int
	// Encrypted networks reach other nodes through WireGuard only.
	Encrypted bool
	// Internal networks have no connection to the outside.
	Internal bool
	// Ingress is set for the network that carries connections to published ports.
	Ingress bool
}

// PublishedPort is one port of one service in ingress mode.
type PublishedPort struct {
	// ServiceID and Name identify the service in errors.
	ServiceID, Name string
	Protocol        Protocol
	// Published is the port on every node, Target the port in the containers.
	Published, Target uint16
	// Addr is the only address on which the port is open. 0.0.0.0 means all IPv4 addresses, the zero value all
	// addresses.
	Addr netip.Addr
	// Backends are the replicas with an address, in any order.
	Backends []Backend
	// BySource is set if a client's address chooses the backend.
	BySource bool
}

// Proxied is a service whose replicas get their requests from the nodes' proxies.
type Proxied struct {
	// ServiceID and Name identify the service in errors.
	ServiceID, Name string
	// Backends are the replicas with their addresses on the ingress network, in any order.
	Backends []Backend
}

// Virtual is the virtual IP of a service on one overlay network. A connection from a container to any port of
// this address goes to the same port of one replica.
type Virtual struct {
	// ServiceID and Name identify the service in errors.
	ServiceID, Name string
	NetworkID       string
	Addr            netip.Addr
	// Backends are the replicas with their addresses on that network, in any order.
	Backends []Backend
	// BySource is set if a client's address chooses the backend.
	BySource bool
}

// Backend is one replica of a service.
type Backend struct {
	TaskID, NodeID string
	// Addr is the replica's address on the network that carries the connection: ingress for a published port.
	Addr netip.Addr
	// Draining replicas get no new connections, as during connection draining or startup. Existing ones continue.
	Draining bool
	// IPv6 is set if the replica also gets the connections of IPv6 clients.
	IPv6 bool
	// Target replaces the target of the published port for this replica, unless it is 0.
	Target uint16
	// Replica is the same for all tasks that follow each other as one replica. It is needed for BySource only.
	Replica string
}

// Protocol is a transport protocol. The value is its IP protocol number.
type Protocol uint8

// The protocols of published ports.
const (
	TCP Protocol = 6
	UDP Protocol = 17
)

// ParseProtocol parses a protocol of the Engine API. The empty string means tcp.
func ParseProtocol(s string) (Protocol, error) {
	switch strings.ToLower(s) {
	case "tcp", "":
		return TCP, nil
	case "udp":
		return UDP, nil
	}
	return 0, fmt.Errorf("protocol %q cannot be published through the routing mesh: use tcp or udp", s)
}

// String returns the protocol's name in the Engine API.
func (p Protocol) String() string {
	switch p {
	case TCP:
		return "tcp"
	case UDP:
		return "udp"
	}
	return fmt.Sprintf("protocol %d", uint8(p))
}

// MAC is an Ethernet address. It is comparable.
type MAC [6]byte

// String returns the usual notation with colons.
func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// GatewayMAC returns the MAC address of a network's device on the node whose gateway address is addr. Because it is
// computed, all nodes know it without asking, and recognise the entry node of a connection by it. The first byte
// marks a locally administered unicast address.
func GatewayMAC(addr netip.Addr) MAC {
	b := addr.As4()
	return MAC{0x0e, 0x6d, b[0], b[1], b[2], b[3]}
}

// Defaults of the data path.
const (
	// DefaultVXLANPort is Swarm's data path port.
	DefaultVXLANPort = 4789
	// DefaultMTU leaves 50 bytes of an Ethernet frame for VXLAN.
	DefaultMTU = 1450
)

// BridgeName returns the name of a network's bridge. Device names have at most 15 characters, so it contains the
// first ten characters of the random id.
func BridgeName(networkID string) string { return "msb-" + short(networkID) }

// VXLANName returns the name of a network's VXLAN device.
func VXLANName(networkID string) string { return "msv-" + short(networkID) }

func short(id string) string { return id[:min(len(id), 10)] }
