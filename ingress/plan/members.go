package plan

import "net/netip"

// members adds what keeps other machines out of the networks without encryption. VXLAN has no authentication, so the
// sender's address is all that a node can check.
func (b *builder) members() {
	for _, o := range b.out.Overlays {
		if !o.Tunnel {
			b.out.Table.VNIs, b.out.Table.VXLANPort = append(b.out.Table.VNIs, o.VNI), o.Port
		}
	}
	b.out.Table.Members = memberAddresses(b.in.Peers, netip.Addr.Is4)
}

// memberAddresses returns the addresses of one IP version from which VXLAN packets of the peers may come. A node sends
// them from its data path address, however many addresses it has. A router may replace that by its public address.
// Nodes that are down stay members: they may only be cut off from the managers.
func memberAddresses(peers []Node, version func(netip.Addr) bool) (all []netip.Addr) {
	for i := range peers {
		if peers[i].Sealed {
			continue // anybody can forge its address
		}
		for _, a := range [2]netip.Addr{peers[i].Underlay, peers[i].public()} {
			if version(a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// public returns the address of the router in front of a node. It is invalid if there is none.
func (n *Node) public() netip.Addr {
	if n.WireGuard == nil {
		return netip.Addr{}
	}
	return n.WireGuard.Public
}
