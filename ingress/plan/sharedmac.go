package plan

// A replica's node must route replies back to the node through which a connection entered. If that node is on the same
// layer 2 segment and sends without VXLAN, it is recognized by its source MAC address, which selects the connection's
// mark. This file decides which node a MAC address stands for. Proven means that a probe has found the node there.

// segmentMAC is the MAC address of a machine on a shared segment.
type segmentMAC struct {
	device string
	mac    MAC
}

// nodesByMAC returns the node to which each neighbour's MAC address is assigned. Several nodes may have the same
// one: two daemons on one machine, or a node that has the former address of a dead one. Connections are tracked
// separately for each node, so every reassignment ends the connections from that machine.
// Therefore an address is reassigned in two cases only: when a probe has found the other node there, and when a dead
// node is replaced by one that has no connections yet. An address that was not assigned goes to a node that is
// alive, which may send connections before a probe has found it.
func (b *builder) nodesByMAC(prev *State) map[segmentMAC]string {
	marks, known := map[segmentMAC]uint32{}, map[uint32]bool{}
	if prev != nil {
		for _, p := range prev.Table.Peers {
			marks[segmentMAC{p.Device, p.MAC}] = p.Mark
		}
		for _, r := range prev.Rules {
			known[r.Mark] = true
		}
	}
	nodes, best := map[segmentMAC]string{}, map[segmentMAC]int{}
	for _, p := range b.in.Peers {
		gw, ok := p.Gateways[b.ingress.ID]
		if !ok || !b.ingress.Subnet.Contains(gw) || p.Direct == nil {
			continue
		}
		at, mark := segmentMAC{p.Direct.Device, p.Direct.MAC}, MarkServing|markDirect|hostBits(gw, b.ingress.Subnet)
		rank := 1
		switch former := marks[at] == mark; {
		case p.Direct.Proven && former:
			rank = 7
		case p.Direct.Proven:
			rank = 6
		case former && p.Alive:
			rank = 5
		case p.Alive && !known[mark]:
			rank = 4
		case former:
			rank = 3
		case p.Alive:
			rank = 2
		}
		if rank > best[at] {
			nodes[at], best[at] = p.ID, rank
		}
	}
	return nodes
}
