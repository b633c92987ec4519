package plan

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// This file computes a node's desired kernel state. Peers are the other nodes. The entry node is the one to which a
// client connects: it translates only the destination, so replies must return through it. The replica's node recognizes
// it by its MAC address, and stores that in a connection mark, which selects the route of the replies.

const (
	// hintBug follows an error about input that the managers never send.
	hintBug = "; this is a bug in miniswarm, please report it"
	// hintConflict follows an error about two objects that share a value which must be unique.
	hintConflict = "; if this persists, it is a bug in miniswarm: please report it with the output of 'miniswarm doctor'"
)

// Build computes the State for in. prev is the previous State, or nil. It affects only the order of a port's backends,
// so that one changed backend changes one or two slots.
//
// The error lists what was left out and why. The State contains everything else and should be applied.
func Build(in Input, prev *State) (State, error) {
	b := builder{in: in, port: cmp.Or(in.VXLANPort, DefaultVXLANPort)}
	if !in.Self.Underlay.IsValid() {
		return State{}, errors.New("the routes were planned without this node's own address" + hintBug)
	}
	b.in.Peers = slices.SortedFunc(slices.Values(in.Peers), func(x, y Node) int { return cmp.Compare(x.ID, y.ID) })
	b.overlays()
	b.tunnels()
	b.peers()
	b.fitUnderlay()
	b.members()
	b.encryptedReplies()
	b.published(prev)
	b.out.Table.Exempt = slices.Clone(in.Exempt)
	b.virtuals(prev)
	b.sysctls()
	b.out.Sort()
	return b.out, errors.Join(b.errs...)
}

// builder builds one State.
type builder struct {
	in      Input
	port    uint16
	out     State
	ingress *Overlay
	errs    []error
}

func (b *builder) leaveOut(format string, args ...any) {
	b.errs = append(b.errs, fmt.Errorf(format, args...))
}

// overlays adds the bridge and the VXLAN device of each network, and the forwarding entries for its other nodes.
func (b *builder) overlays() {
	nets := slices.SortedFunc(slices.Values(b.in.Networks), func(x, y Network) int { return cmp.Compare(x.ID, y.ID) })
	inside := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	vni := map[uint32]string{}
	for _, n := range nets {
		gw, ok := b.in.Self.Gateways[n.ID]
		if err := checkNetwork(n, gw, ok); err != nil {
			b.leaveOut("network %s (%s) does not work on this node: %w", n.Name, n.ID, err)
			continue
		}
		if other, taken := vni[n.VNI]; taken {
			b.leaveOut("network %s (%s) does not work on this node: VXLAN id %d is already used by network %s%s",
				n.Name, n.ID, n.VNI, other, hintConflict)
			continue
		}
		vni[n.VNI] = cmp.Or(n.Name, n.ID)
		o := Overlay{
			ID: n.ID, Name: n.Name, Bridge: BridgeName(n.ID), Device: VXLANName(n.ID),
			VNI: n.VNI, Local: b.in.Self.Underlay, Port: b.port, Subnet: n.Subnet.Masked(), Gateway: gw,
			MTU: cmp.Or(n.MTU, DefaultMTU), Internal: n.Internal, Ingress: n.Ingress,
		}
		if n.Encrypted {
			o = o.throughTunnel()
		}
		if n.Ingress && b.ingress != nil {
			b.leaveOut("network %s (%s) is not used for published ports: "+
				"this node already has an ingress network, named %q, and the managers allow only one%s",
				n.Name, n.ID, b.ingress.Name, hintConflict)
			o.Ingress = false
		}
		if o.Ingress {
			o.MAC = GatewayMAC(gw)
			b.ingress = &o
		}
		b.out.Overlays = append(b.out.Overlays, o)
		b.out.Table.Bridges = append(b.out.Table.Bridges, o.Bridge)
		inside = append(inside, o.Subnet)
		b.forwards(o)
	}
	b.out.Table.Inside = disjoint(inside)
}

func checkNetwork(n Network, gw netip.Addr, ok bool) error {
	switch {
	case n.ID == "":
		return errors.New("the network has no id" + hintBug)
	case n.VNI == 0 || n.VNI >= 1<<24:
		return fmt.Errorf("VXLAN id %d is outside 1..%d%s", n.VNI, 1<<24-1, hintBug)
	case !n.Subnet.Addr().Is4():
		return fmt.Errorf("the managers sent %v as its IPv4 subnet%s", n.Subnet, hintBug)
	case !ok:
		return errors.New("this node has no address in the network")
	case !n.Subnet.Contains(gw):
		return fmt.Errorf("this node's address %v is outside subnet %v%s", gw, n.Subnet, hintBug)
	case n.Ingress && n.Subnet.Bits() < 10:
		return fmt.Errorf("subnet %v of the ingress network is larger than a /10: "+
			"remove that network and create it with a smaller --subnet", n.Subnet)
	}
	return nil
}

// forwards adds the forwarding entries of one overlay for its other nodes. Nodes that are down keep their entries:
// they may only be cut off from the managers, and entries cost nothing.
func (b *builder) forwards(o Overlay) {
	flooded := map[netip.Addr]bool{}
	for _, p := range b.in.Peers {
		gw, ok := p.Gateways[o.ID]
		device, to := o.pathTo(&p)
		if !ok || !o.Subnet.Contains(gw) || !to.IsValid() {
			continue
		}
		if !o.Ingress {
			if !flooded[to] { // two daemons on one machine need one entry
				flooded[to] = true
				b.out.Forwards = append(b.out.Forwards, Forward{Device: device, Peer: to})
			}
			continue
		}
		mac := GatewayMAC(gw)
		b.out.Forwards = append(b.out.Forwards, Forward{Device: device, MAC: mac, Peer: to})
		b.out.Neighbors = append(b.out.Neighbors, Neighbor{Device: device, Addr: gw, MAC: mac})
	}
}

// peers adds what is needed to recognise each peer as an entry node and to route replies back to it.
func (b *builder) peers() {
	if b.ingress == nil {
		return
	}
	b.out.Table.Base = Base{
		Ingress:   b.ingress.Subnet,
		Bridge:    b.ingress.Bridge,
		Source:    b.source(),
		VXLANPort: b.port,
	}
	b.out.Table.Guarded = append(b.out.Table.Guarded, b.ingress.Device)
	for _, o := range b.out.Overlays {
		b.out.Table.Guarded = append(b.out.Table.Guarded, o.Bridge)
	}
	// On a device without an address, even a loose reverse path filter drops the packets of clients outside.
	b.out.Addresses = append(b.out.Addresses, Address{Device: b.ingress.Device, Addr: b.ingress.Gateway})
	for _, p := range b.in.Peers {
		gw, ok := p.Gateways[b.ingress.ID]
		if !ok || !b.ingress.Subnet.Contains(gw) {
			continue
		}
		mark := MarkServing | hostBits(gw, b.ingress.Subnet)
		b.replyRoute(PeerMark{Device: b.ingressDevice(&p), MAC: GatewayMAC(gw), Mark: mark}, gw)
		// Only pings are sent to a peer's own address on this network.
		b.out.Routes = append(b.out.Routes,
			Route{Table: MainTable, Dst: netip.PrefixFrom(gw, 32), Via: gw, Device: b.ingressDevice(&p)})
	}
	if len(b.out.Rules) > 0 {
		// Packets without a mark skip the peers' rules. So do packets that this node has created: a VXLAN packet has
		// the mark of the packet inside it, and would be routed in a loop.
		b.out.Rules = append(b.out.Rules,
			Rule{Priority: rulesBegin, Mask: MarkSideMask, Goto: rulesEnd},
			Rule{Priority: rulesBegin, FromHere: true, Goto: rulesEnd},
			Rule{Priority: rulesEnd})
	}
}

// replyRoute adds the three parts of a reply's route: the mark for connections from the peer, the rule that selects
// a routing table by the mark, and the only route in that table.
func (b *builder) replyRoute(m PeerMark, via netip.Addr) {
	b.out.Table.Peers = append(b.out.Table.Peers, m)
	b.out.Rules = append(b.out.Rules, Rule{Priority: rulesPeers, Mark: m.Mark, Mask: ^markDirect, Table: m.Mark})
	b.out.Routes = append(b.out.Routes, Route{
		Table: m.Mark, Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Via: via, Device: m.Device,
	})
}

// hostBits returns the number of a node: the host part of its address on the ingress network.
func hostBits(a netip.Addr, in netip.Prefix) uint32 {
	return number(a.As4()) & (1<<(32-in.Bits()) - 1) & markPeerMask
}

// disjoint removes prefixes that are inside another one.
func disjoint(ps []netip.Prefix) []netip.Prefix {
	ps = slices.Clone(ps)
	slices.SortFunc(ps, comparePrefix)
	var out []netip.Prefix
	for _, p := range ps {
		if len(out) == 0 || !out[len(out)-1].Overlaps(p) {
			out = append(out, p)
		}
	}
	return out
}
