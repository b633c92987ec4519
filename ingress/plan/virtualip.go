package plan

import (
	"cmp"
	"net/netip"
	"slices"
)

// virtuals adds the virtual IPs of services. Every node has them on the network's bridge. So a container reaches its
// own node, whose rules choose the replica. Replicas on a node that is down are left out, unless the node is Kept: its
// replicas can run nowhere else, and it still responds to pings.
func (b *builder) virtuals(prev *State) {
	bridges := map[string]*Overlay{}
	for i := range b.out.Overlays {
		bridges[b.out.Overlays[i].ID] = &b.out.Overlays[i]
	}
	alive := map[string]bool{b.in.Self.ID: true}
	for _, p := range b.in.Peers {
		alive[p.ID] = p.Alive || p.Kept
	}
	before := map[netip.Addr][]netip.AddrPort{}
	if prev != nil {
		for _, v := range prev.Table.Virtuals {
			if !v.BySource {
				before[v.Virtual] = v.Backends
			}
		}
	}
	sorted := slices.SortedFunc(slices.Values(b.in.Virtuals), func(x, y Virtual) int {
		return cmp.Or(cmp.Compare(x.ServiceID, y.ServiceID), cmp.Compare(x.NetworkID, y.NetworkID))
	})
	owner := map[netip.Addr]string{}
	for _, v := range sorted {
		o := bridges[v.NetworkID]
		switch {
		case o == nil || o.Ingress:
			continue // no container on this node uses it
		case !o.Subnet.Contains(v.Addr) || v.Addr == o.Gateway:
			b.leaveOut("virtual IP %v of service %s does not work on this node: "+
				"the address must be in subnet %v of network %s, and not be this node's address %v%s",
				v.Addr, v.Name, o.Subnet, o.Name, o.Gateway, hintBug)
			continue
		case owner[v.Addr] != "":
			b.leaveOut("virtual IP %v of service %s does not work on this node: "+
				"service %s already has this address%s", v.Addr, v.Name, owner[v.Addr], hintConflict)
			continue
		}
		owner[v.Addr] = cmp.Or(v.Name, v.ServiceID)
		var serving []Backend
		for _, e := range v.Backends {
			// Replicas need no route: they are on the same layer 2 network.
			if !alive[e.NodeID] || !o.Subnet.Contains(e.Addr) {
				continue
			}
			b.out.Backends = append(b.out.Backends, e.Addr)
			if !e.Draining {
				serving = append(serving, e)
			}
		}
		b.out.Addresses = append(b.out.Addresses, Address{Device: o.Bridge, Addr: v.Addr})
		port := b.port4(PortKey{Virtual: v.Addr}, v.BySource, serving, 0, before[v.Addr])
		b.out.Table.addVirtual(port, b.in.Holds(v.ServiceID))
	}
}
