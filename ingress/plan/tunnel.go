package plan

import (
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// A network has up to two VXLAN devices. The packets of one cross the underlay as they are. Those of the other, the
// tunnel device, pass through WireGuard. An encrypted network has only the tunnel device. Other networks have it too
// while they have a peer that is reached through WireGuard only.

// TunnelSuffix follows the name of a network's plain device in that of its tunnel device.
const TunnelSuffix = "W"

// TunnelName returns the name of a network's VXLAN device whose packets pass through WireGuard.
func TunnelName(networkID string) string { return VXLANName(networkID) + TunnelSuffix }

// RuleDropReplies is the priority of the rule that drops replies whose entry node has no route any more. Without the
// rule, they would leave an encrypted ingress network by the machine's default route.
const RuleDropReplies = rulesEnd + 1

// dummySource stands for a node that has no unique IPv4 address (RFC 7600). Replies are routed by their mark, so all
// nodes can use the same one.
var dummySource = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// source returns the address that replaces a client's address if that cannot be kept. A node behind a router keeps its
// own address while it is alone, or while all its peers reach it at that address.
func (b *builder) source() netip.Addr {
	self := b.in.Self
	hidden := self.WireGuard.Translated() && slices.ContainsFunc(b.in.Peers, func(p Node) bool { return p.TunnelOnly })
	if self.Underlay.Is4() && !hidden {
		return self.Underlay
	}
	return dummySource
}

// PolicyBetween returns when two nodes encrypt networks that do not ask for it. Both nodes get the same result.
func PolicyBetween(a, b *Node) cluster.EncryptionPolicy {
	either := func(p cluster.EncryptionPolicy) bool { return a.Policy() == p || b.Policy() == p }
	switch {
	case !a.WireGuard.Exposed(a.Underlay) && !b.WireGuard.Exposed(b.Underlay), either(cluster.EncryptNever):
		return cluster.EncryptNever
	case either(cluster.EncryptAlways):
		return cluster.EncryptAlways
	case either(""):
		return ""
	}
	return cluster.EncryptOnceReached
}

// Policy returns the node's own policy.
func (n *Node) Policy() cluster.EncryptionPolicy {
	if n.WireGuard == nil {
		return ""
	}
	return n.WireGuard.Policy
}

// encryptsIngress reports whether the ingress network must not carry plain text, to all peers or to some.
func (b *builder) encryptsIngress() bool {
	return b.ingress != nil && (b.ingress.Tunnel || slices.ContainsFunc(b.in.Peers, func(p Node) bool { return p.Sealed }))
}

// throughTunnel returns the tunnel device of o's network.
func (o Overlay) throughTunnel() Overlay {
	o.Device, o.Tunnel, o.Local = TunnelName(o.ID), true, netip.Addr{}
	return o
}

// pathTo returns the device of o's network that leads to a peer, and the destination of its VXLAN packets. The
// destination is invalid if nothing can be sent.
func (o Overlay) pathTo(p *Node) (device string, to netip.Addr) {
	switch {
	case o.Tunnel || p.TunnelOnly:
		return TunnelName(o.ID), p.TunnelAddr
	case p.Underlay == o.Local, p.Underlay.Is4() != o.Local.Is4():
		return o.Device, netip.Addr{} // another daemon on this machine has no data path of its own
	}
	return o.Device, p.Underlay
}

// ingressDevice returns the VXLAN device that leads to a peer on the ingress network.
func (b *builder) ingressDevice(p *Node) string {
	device, _ := b.ingress.pathTo(p)
	return device
}

// tunnels adds the tunnel devices of networks without encryption.
func (b *builder) tunnels() {
	if b.encryptsIngress() {
		b.out.Rules = append(b.out.Rules, Rule{Priority: RuleDropReplies, Mark: MarkServing, Mask: MarkSideMask})
	}
	if b.ingress != nil && b.in.Self.Underlay.Is6() {
		// The machine may have no IPv4 default route. Even a loose reverse path filter needs a route to each source.
		b.out.Routes = append(b.out.Routes,
			Route{Table: MainTable, Dst: netip.PrefixFrom(dummySource, 32), Via: dummySource, Device: b.ingress.Device})
	}
	var tunneled []*Node
	for i := range b.in.Peers {
		p := &b.in.Peers[i]
		if p.TunnelOnly {
			tunneled = append(tunneled, p)
		}
	}
	for _, o := range b.out.Overlays {
		if o.Tunnel || !slices.ContainsFunc(tunneled, func(p *Node) bool { return p.Gateways[o.ID].IsValid() }) {
			continue
		}
		o = o.throughTunnel()
		b.out.Overlays = append(b.out.Overlays, o)
		if o.Ingress {
			b.out.Table.Guarded = append(b.out.Table.Guarded, o.Device)
			b.out.Addresses = append(b.out.Addresses, Address{Device: o.Device, Addr: o.Gateway})
		}
	}
}
