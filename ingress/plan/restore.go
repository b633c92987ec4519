package plan

// A direct route reaches another node (a peer) on the same layer 2 segment without VXLAN. It is Proven once probes have
// passed in both directions. Only the kernel remembers these routes while the daemon restarts.

// Recall finds the direct routes that a former process has left in the kernel, by the marks of peers in the nftables
// table and by the routes. So replies to connections that arrived without VXLAN are still routed correctly. The
// result is by node id.
func Recall(in Input, peers []PeerMark, routes []Route) map[string]Direct {
	var ingress *Network
	for i := range in.Networks {
		if in.Networks[i].Ingress {
			ingress = &in.Networks[i]
		}
	}
	known := map[string]Direct{}
	if ingress == nil {
		return known
	}
	for _, p := range in.Peers {
		gw, ok := p.Gateways[ingress.ID]
		if !ok || !ingress.Subnet.Contains(gw) {
			continue
		}
		mark := MarkServing | markDirect | hostBits(gw, ingress.Subnet)
		for _, m := range peers {
			if m.Mark != mark {
				continue
			}
			d := Direct{Device: m.Device, MAC: m.MAC}
			for _, r := range routes {
				if r.Table == MainTable && r.Via == p.Underlay && r.Device == d.Device && r.Dst.Addr() != gw {
					d.Proven = true
				}
			}
			known[p.ID] = d
		}
	}
	return known
}
