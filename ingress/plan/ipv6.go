package plan

import (
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// This file derives the plan for IPv6 networks and IPv6 clients from the IPv4 plan (four). Each IPv6 address follows
// from an IPv4 address (To6). The entry node is the one to which a client has connected; a connection's mark identifies
// it, so that replies return through it.

// MarkProxied marks an IPv6 connection to a published port that the daemon accepts itself. No node has the number 0.
const MarkProxied = MarkServing

// Entry has the address of the entry node that a mark stands for.
type Entry struct {
	Mark uint32
	Addr netip.Addr
}

// NextHop returns the link-local address of the node that has an IPv4 address on an overlay network. The kernel refuses
// other IPv6 gateways if their subnet is on another device.
func NextHop(gateway netip.Addr) netip.Addr {
	b := gateway.As4()
	return netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80, 11: 0x6d, b[0], b[1], b[2], b[3]})
}

// Loopback6 replaces ::1 while a packet is routed, because IPv6 has no route_localnet. Its 16-bit words have the same
// sum as those of ::1, so checksums stay right.
var Loopback6 = netip.MustParseAddr("fd6d:6d73:951f::")

// IPv6 returns the IPv6 state that belongs to the IPv4 state of an input. It has the networks with an IPv6 subnet, the
// ports of in, and the backends with IPv6. It uses the devices of the IPv4 state.
func IPv6(in Input, four State) State {
	b := builder6{subnets: map[string]dualstack.Subnets{}, used: map[netip.Addr]*Neighbor{}}
	subnet6 := map[string]netip.Prefix{}
	for _, n := range in.Networks {
		subnet6[n.ID] = n.Subnet6
	}
	for _, o := range four.Overlays {
		if !subnet6[o.ID].IsValid() || o.MTU < dualstack.MinMTU {
			continue
		}
		if o.Ingress {
			b.out.Sysctls = append(b.out.Sysctls, DeviceSysctls6(o.Device)...)
		}
		if _, done := b.subnets[o.ID]; done {
			continue // this is the network's second device
		}
		s := dualstack.Subnets{V4: o.Subnet, V6: subnet6[o.ID]}
		b.subnets[o.ID] = s
		b.bridge(o, s)
		if o.Ingress {
			b.ingress(o, s, four, replyMTU(o, in.UnderlayMTU))
			b.published(in, o, four)
		}
	}
	b.virtuals(in, four)
	if in.Self.Underlay.Is6() {
		b.out.Table.Members = memberAddresses(in.Peers, netip.Addr.Is6)
		b.out.Table.VNIs, b.out.Table.VXLANPort = slices.Clone(four.Table.VNIs), four.Table.VXLANPort
	}
	b.out.Table.PathMTU = four.Table.PathMTU
	b.out.Table.Bridges = slices.Clone(four.Table.Bridges)
	b.out.Table.Inside = disjoint(b.out.Table.Inside)
	b.out.Backends = make([]netip.Addr, 0, len(b.used))
	var s dualstack.Subnets
	for _, a := range four.Backends {
		if _, ok := b.used[a]; !ok {
			continue
		}
		if !s.V4.Contains(a) {
			s = b.subnetsOf(a)
		}
		b.out.Backends = append(b.out.Backends, s.To6(a))
	}
	b.out.Sort()
	return b.out
}

// builder6 builds one State for IPv6.
type builder6 struct {
	out     State
	subnets map[string]dualstack.Subnets // by network id
	// used has the IPv4 addresses of backends with IPv6. The value is the node to which they are routed, if any.
	used map[netip.Addr]*Neighbor
}

func (b *builder6) subnetsOf(a netip.Addr) dualstack.Subnets {
	for _, s := range b.subnets {
		if s.V4.Contains(a) {
			return s
		}
	}
	return dualstack.Subnets{}
}

// DeviceSysctls6 returns the IPv6 settings of a device on an overlay network. The managers give each address out once,
// so duplicate address detection would only delay the first packets. Containers must not announce routes.
func DeviceSysctls6(device string) []Sysctl {
	dir := "net/ipv6/conf/" + device
	return []Sysctl{{dir + "/accept_dad", "0"}, {dir + "/accept_ra", "0"}, {dir + "/disable_ipv6", "0"}}
}

func (b *builder6) bridge(o Overlay, s dualstack.Subnets) {
	b.out.Sysctls = append(b.out.Sysctls, DeviceSysctls6(o.Bridge)...)
	b.out.Addresses = append(b.out.Addresses, Address{o.Bridge, NextHop(o.Gateway)})
	b.out.Table.Inside = append(b.out.Table.Inside, s.V6)
	if o.Internal || o.Ingress {
		b.out.Table.Guarded = append(b.out.Table.Guarded, o.Bridge)
	}
}

// ingress adds this node's addresses on the ingress network, and the routes of replies to its peers.
func (b *builder6) ingress(o Overlay, s dualstack.Subnets, four State, replyMTU int) {
	t := &b.out.Table
	t.Base = Base{Ingress: s.V6, Bridge: o.Bridge, Source: s.To6(o.Gateway), VXLANPort: o.Port}
	for _, l := range four.Table.Exempt {
		t.Exempt = append(t.Exempt, Loop{s.To6(l.Src), s.To6(l.Dst)})
	}
	b.out.Addresses = append(b.out.Addresses, Address{o.Device, t.Source}, Address{o.Device, Loopback6})
	t.Inside = append(t.Inside, netip.PrefixFrom(Loopback6, 128))
	b.out.Routes = append(b.out.Routes, Route{Table: MainTable, Dst: s.V6, Device: o.Bridge})
	marks := map[uint32]bool{0: true, MarkServing: true} // those of the rules for all peers
	for _, n := range four.Neighbors {
		addr := s.To6(n.Addr)
		if !addr.IsValid() {
			continue
		}
		via, mark := NextHop(n.Addr), MarkServing|hostBits(n.Addr, s.V4)
		marks[mark] = true
		t.Entries = append(t.Entries, Entry{mark, addr})
		b.out.Neighbors = append(b.out.Neighbors, Neighbor{Device: n.Device, Addr: via, MAC: n.MAC})
		toPeer := Route{Table: MainTable, Dst: netip.PrefixFrom(addr, 128), Via: via, Device: n.Device}
		b.out.Routes = append(b.out.Routes, toPeer, Route{
			Table: mark, Dst: netip.PrefixFrom(netip.IPv6Unspecified(), 0), Via: via, Device: n.Device, MTU: replyMTU,
		})
		if replyMTU != 0 { // clients inside the cluster have the peer's address, and need no limit
			toPeer.Table = mark
			b.out.Routes = append(b.out.Routes, toPeer)
		}
	}
	t.Peers = slices.DeleteFunc(slices.Clone(four.Table.Peers), func(p PeerMark) bool { return !marks[p.Mark] })
	b.out.Rules = slices.DeleteFunc(slices.Clone(four.Rules), func(r Rule) bool { return !marks[r.Mark] })
}

// published adds the published ports, and a route to each of their replicas on another node.
func (b *builder6) published(in Input, o Overlay, four State) {
	s := b.subnets[o.ID]
	byAddr, byNode := map[netip.Addr]*Neighbor{}, map[string]*Neighbor{}
	for i, n := range four.Neighbors {
		byAddr[n.Addr] = &four.Neighbors[i]
	}
	for _, p := range in.Peers {
		byNode[p.ID] = byAddr[p.Gateways[o.ID]]
	}
	done := map[PortKey]bool{}
	for _, p := range in.Ports {
		key := p.Key()
		i, ok := slices.BinarySearchFunc(four.Table.Ports, Port{PortKey: key.In4()}, ComparePorts)
		if ok && !done[key] && key.inTable6() {
			done[key] = true
			six := b.port(four.Table.Ports[i], p.Backends, s, byNode)
			six.PortKey = key
			b.out.Table.addPort(six, in.Holds(p.ServiceID))
		}
	}
	b.out.Routes = slices.Grow(b.out.Routes, len(b.used))
	for _, r := range four.Routes {
		if n := b.used[r.Dst.Addr()]; n != nil {
			dst := netip.PrefixFrom(s.To6(r.Dst.Addr()), 128)
			b.out.Routes = append(b.out.Routes, Route{Table: MainTable, Dst: dst, Via: NextHop(n.Addr), Device: n.Device})
		}
	}
}

func (b *builder6) virtuals(in Input, four State) {
	done := map[PortKey]bool{}
	for _, v := range in.Virtuals {
		s, key := b.subnets[v.NetworkID], PortKey{Virtual: v.Addr}
		if !s.V4.Contains(v.Addr) || done[key] {
			continue
		}
		if i, ok := slices.BinarySearchFunc(four.Table.Virtuals, Port{PortKey: key}, ComparePorts); ok {
			done[key] = true
			b.out.Table.addVirtual(b.port(four.Table.Virtuals[i], v.Backends, s, nil), in.Holds(v.ServiceID))
			b.out.Addresses = append(b.out.Addresses, Address{BridgeName(v.NetworkID), s.To6(v.Addr)})
		}
	}
}

// port returns a port or virtual IP with the slots of those backends that have IPv6.
func (b *builder6) port(four Port, backends []Backend, s dualstack.Subnets, nodes map[string]*Neighbor) Port {
	six := Port{PortKey: four.PortKey}
	six.Virtual = s.To6(four.Virtual)
	if !slices.ContainsFunc(backends, func(e Backend) bool { return e.IPv6 }) {
		return six
	}
	without := map[netip.Addr]bool{}
	for _, e := range backends {
		if e.IPv6 && s.V4.Contains(e.Addr) {
			b.used[e.Addr] = nodes[e.NodeID]
		} else {
			without[e.Addr] = true
		}
	}
	if four.BySource {
		four.Backends = slotsBySource6(four, backends)
		six.BySource = len(four.Backends) > 0
	}
	six.Backends = slices.Grow(six.Backends, len(four.Backends))
	for _, slot := range four.Backends {
		if !without[slot.Addr()] {
			six.Backends = append(six.Backends, netip.AddrPortFrom(s.To6(slot.Addr()), slot.Port()))
		}
	}
	return six
}
