package plan

import (
	"math"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// A network's MTU is the same on all nodes, and cannot change while it has containers. So its packets may be too large
// for the network between the machines, the underlay. VXLAN would drop them and send an ICMP error, which does not
// reach the clients of virtual IPs. Each node prevents that by itself, in two ways (see ingress/nft/mtu.go):
//
//   - It clamps the maximum segment size of TCP in both directions, so the smaller limit of two nodes applies.
//   - It sends other large packets in IP fragments. They get a mark, with which VXLAN finds a route without a limit.
//     The VXLAN packet then loses the mark, takes the machine's own route, and is fragmented there.

// ruleOversized is the priority of the rule for that mark.
const ruleOversized = rulesBegin - 1

// fitUnderlay adds what is needed if the packets of a network may be too large for the underlay.
func (b *builder) fitUnderlay() {
	fits := b.in.UnderlayMTU - VXLANOverhead(b.in.Self.Underlay)
	isLarger := func(o Overlay) bool { return o.MTU > fits }
	if b.in.UnderlayMTU == 0 || !slices.ContainsFunc(b.out.Overlays, isLarger) {
		return
	}
	b.out.Table.PathMTU = fits
	if b.in.Self.Underlay.Is6() || b.in.UnderlayDevice == "" {
		return // the kernel does not fragment VXLAN over IPv6, and a single node sends nothing
	}
	const mark, unlimited = MarkOversized, math.MaxUint16 - 15 // the kernel's largest MTU of a route
	b.out.Rules = append(b.out.Rules, Rule{Priority: ruleOversized, Mark: mark, Mask: ^uint32(0), Table: mark})
	// No packet takes this route. Only a firewall's OUTPUT chain sees its device.
	b.out.Routes = append(b.out.Routes, Route{
		Table: mark, Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0),
		Via: dummySource, Device: b.in.UnderlayDevice, MTU: unlimited,
	})
}

// replyMTU returns the MTU of IPv6 routes to entry nodes, or 0 for that of the ingress network. br_netfilter joins the
// fragments of a reply, and the kernel splits them again for this MTU. The entry node may not split them further.
func replyMTU(ingress Overlay, underlayMTU int) int {
	if underlayMTU == 0 || underlayMTU >= ingress.MTU {
		return 0
	}
	return max(underlayMTU, dualstack.MinMTU)
}
