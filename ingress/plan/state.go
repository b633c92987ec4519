package plan

import (
	"fmt"
	"net/netip"
)

// Marks of connections (conntrack) and packets. See the package comment.
const (
	// MarkMask selects the byte that identifies the mesh's marks.
	MarkMask uint32 = 0xff000000
	// MarkOurs is the value of that byte.
	MarkOurs uint32 = 0x6d000000
	// MarkSideMask also selects the bit that distinguishes marks on the entry node from marks on the replica's node.
	MarkSideMask uint32 = 0xff800000
	// MarkEntry marks a connection whose destination was translated on this node.
	MarkEntry = MarkOurs
	// MarkVirtual marks a connection to a service's virtual IP. It is also a mark of the entry node.
	MarkVirtual = MarkEntry | 1
	// MarkVirtualBridged replaces MarkVirtual on a connection that keeps its client's address.
	MarkVirtualBridged = MarkEntry | 2
	// MarkServing marks a connection that another node has translated and sent to this node. The lower bits identify
	// that node.
	MarkServing = MarkOurs | 0x00800000

	// MarkWithinNetwork marks a connection between two containers of one network, so that firewalls accept it. No node
	// has the number 0, and packets never get this mark, so it selects no route.
	MarkWithinNetwork = MarkServing | markDirect

	// Releases up to 0.9 add markDirect for a connection that arrived without VXLAN. It may outlast an upgrade, so
	// routing rules ignore the bit.
	markDirect   uint32 = 0x00400000
	markPeerMask uint32 = 0x003fffff
)

// State is the desired state of one node's kernel. All lists are sorted. Two States with the same content are equal
// under reflect.DeepEqual.
type State struct {
	Overlays  []Overlay
	Forwards  []Forward
	Neighbors []Neighbor
	Routes    []Route
	Rules     []Rule
	Sysctls   []Sysctl
	Addresses []Address
	Table     Table
	// Backends are the addresses of all replicas, draining ones included. Tracked connections to other addresses
	// must be removed.
	Backends []netip.Addr
}

// Overlay is the VXLAN device of one network, with the bridge of the network's containers on this node. The bridge
// belongs to the engine's network with the same subnet.
type Overlay struct {
	ID, Name       string
	Bridge, Device string
	VNI            uint32
	Local          netip.Addr
	Port           uint16
	Subnet         netip.Prefix
	Gateway        netip.Addr
	// MAC is the address of the ingress network's device, by which peers recognise this node. For other networks it
	// is zero, and the kernel chooses one.
	MAC      MAC
	MTU      int
	Internal bool
	// Ingress is set if packets are routed to the device. It is then not a port of the bridge.
	Ingress bool
	// Tunnel is set if the device's packets pass through WireGuard. Local is then invalid.
	Tunnel bool
}

// Forward is a forwarding entry of a VXLAN device: frames to MAC are sent to the node at Peer. The zero MAC stands
// for all unknown destinations.
type Forward struct {
	Device string
	MAC    MAC
	Peer   netip.Addr
}

// Neighbor is a permanent ARP entry for the address of a peer on the ingress network.
type Neighbor struct {
	Device string
	Addr   netip.Addr
	MAC    MAC
}

// Address is a virtual IP of a service, on the bridge of its network on this node, or the node's own address on the
// ingress network's VXLAN device.
type Address struct {
	Device string
	Addr   netip.Addr
}

// MainTable is the kernel's main routing table.
const MainTable uint32 = 254

// Route sends packets to Dst to the gateway Via over Device. Via need not be in the device's subnet. Without
// Via, Dst is on the device itself.
type Route struct {
	Table  uint32
	Dst    netip.Prefix
	Via    netip.Addr
	Device string
	// MTU replaces that of the device, unless it is 0.
	MTU int
}

// Rule is a routing policy rule. Each peer has one, which selects a routing table for packets with the peer's mark.
// The other rules let all other packets skip those.
type Rule struct {
	// Priority is the position of the rule. Lower values come first.
	Priority uint32
	// Mark is compared under Mask.
	Mark, Mask uint32
	// FromHere restricts the rule to packets that this node has created.
	FromHere bool
	// Table is the routing table for matching packets. Goto is the priority of the next rule for them. If both are
	// zero, the rule is only a target for Goto.
	Table, Goto uint32
}

// Priorities of the rules: after the kernel's rule for local addresses (0), and before its rules for destinations
// (32766).
const (
	rulesBegin = 4200
	rulesPeers = 4201
	rulesEnd   = 4202
)

// Sysctl is one kernel setting. For reverse path filtering (rp_filter), value 0 means no filtering, and 2 means
// loose filtering at most. For a timeout, the value is a minimum.
type Sysctl struct {
	// Key is the path below /proc/sys.
	Key   string
	Value string
}

// Table is the content of the mesh's nftables tables. Their rules are the same on all nodes. The sets and maps
// differ.
type Table struct {
	Base
	// Guarded are the devices with route_localnet. For IPv6 they are the bridges whose containers cannot connect to the
	// outside.
	Guarded []string
	// Bridges are the bridges of all overlay networks. Only their own containers and published ports lead into them.
	Bridges []string
	// Inside are the source addresses that are masqueraded, as disjoint prefixes.
	Inside []netip.Prefix
	// Loops are pairs of a node's address and a replica on that same node. Connections between them are masqueraded
	// too.
	Loops []Loop
	// Peers has the marks by which the entry node of a connection is recognised.
	Peers []PeerMark
	// Members are the addresses of the other nodes. Only they may send VXLAN packets with one of the VNIs.
	Members []netip.Addr
	VNIs    []uint32
	// Exempt are the only direct connections between containers on the ingress network that pass.
	Exempt []Loop
	// Entries has the entry node's address for each mark in Peers, for IPv6 only.
	Entries []Entry
	// Ports are the published ports. A port without a replica refuses connections.
	Ports []Port
	// Virtuals are the virtual IPs of services. The port in their keys and backends is 0.
	Virtuals []Port
	// Held are the TCP ports and virtual IPs at which new TCP connections wait instead of being refused.
	Held []PortKey
	// NotHeld pairs each held virtual IP with its own replicas, which would wait for themselves.
	NotHeld []Loop
}

// Base has the values in the rules themselves. They hardly ever change.
type Base struct {
	// Ingress is the subnet of the ingress network. Only peers send packets directly to its addresses.
	Ingress netip.Prefix
	// Bridge is the bridge of the ingress network's containers on this node.
	Bridge string
	// Source is this node's address. It replaces the client's address if that cannot be kept.
	Source netip.Addr
	// VXLANPort is the UDP port of VXLAN. Its packets are not tracked as connections, only the packets inside them.
	VXLANPort uint16
	// PathMTU is the size of the largest packet of an overlay network that fits the underlay. It is 0 if all fit.
	PathMTU int
	// BridgesFiltered is set if br_netfilter is enabled on all bridges with virtual IPs, so that their clients need no
	// masquerading. Build leaves it to the caller, who knows the kernel.
	BridgesFiltered bool
}

// Loop is a connection by its two addresses, such as one that a node sends through this node to a replica on itself.
type Loop struct {
	Src, Dst netip.Addr
}

// PeerMark assigns a mark to connections from a peer. The mark routes their replies back to the peer.
type PeerMark struct {
	Device string
	MAC    MAC
	Mark   uint32
}

// PortKey identifies a published port, or all ports of a virtual IP.
type PortKey struct {
	Protocol Protocol
	Port     uint16
	// Addr is the host address of a published port, if it has one.
	Addr netip.Addr
	// Virtual is set for a virtual IP. The other fields are then zero.
	Virtual netip.Addr
}

// String returns Docker's notation, such as 80/tcp and 127.0.0.1:80/tcp, or the virtual IP.
func (k PortKey) String() string {
	if k.Virtual.IsValid() {
		return k.Virtual.String()
	}
	if k.Addr.IsValid() {
		return fmt.Sprintf("%s/%s", netip.AddrPortFrom(k.Addr, k.Port), k.Protocol)
	}
	return fmt.Sprintf("%d/%s", k.Port, k.Protocol)
}

// Port is a published port or a virtual IP, with the backends that get its connections.
type Port struct {
	PortKey
	// Backends has one backend for each slot. New connections use the slots in turn. If it is empty, connections are
	// refused.
	Backends []netip.AddrPort
	// BySource is set if a hash of the client's address chooses the slot instead. A backend then has many slots. It is
	// never set without backends.
	BySource bool
}
