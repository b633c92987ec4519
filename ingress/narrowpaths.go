package ingress

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/miniswarm/miniswarm/ingress/internal/pathmtu"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

const (
	// leastVXLANPing is the size that every IPv4 host must accept.
	leastVXLANPing = 576
	// leastPlainPing is larger, because some firewalls drop pings above about 1 KiB and pass all other large packets.
	leastPlainPing = 1200
)

// NarrowPath is a path to another node that silently drops large packets, because its MTU is lower than expected.
type NarrowPath struct {
	NodeID string
	Addr   netip.Addr
	// Device is this machine's interface towards the node.
	Device string
	// MTU is the size of the largest IP packet that passes between the machines.
	MTU int
	// PeerAdapts is set if the node's own interface has that MTU. It then limits TCP, and only large datagrams are lost.
	PeerAdapts bool
}

// NarrowPaths returns the paths that drop packets which this machine's routes allow, the narrowest first. It pings each
// node's own address, and also pings through VXLAN, which a network may treat differently.
func (m *Mesh) NarrowPaths(ctx context.Context) ([]NarrowPath, error) {
	m.mu.Lock()
	peers, overlays := m.input.Peers, slices.Clone(m.want.Overlays)
	// WireGuard finds its MTU by itself, and the address of a node behind NAT may be another machine's.
	peers = slices.DeleteFunc(slices.Clone(peers), func(p plan.Node) bool {
		m.choosePath(&m.input.Self, &p)
		return p.TunnelOnly
	})
	m.mu.Unlock()
	var probes []pathProbe
	for _, p := range peers {
		probes = append(probes, pathProbes(p, overlays)...)
	}
	if len(probes) == 0 {
		return nil, nil
	}
	var paths []pathmtu.Path
	for _, p := range probes {
		paths = append(paths, p.path)
	}
	limits, err := pathmtu.Measure(ctx, paths)
	byNode := map[string]NarrowPath{}
	for i, limit := range limits {
		found := probes[i].to
		found.MTU, found.PeerAdapts = limit.MTU+probes[i].overhead, limit.PeerAdapts
		if other, ok := byNode[found.NodeID]; ok {
			found.MTU = min(found.MTU, other.MTU)
			// A firewall may drop the fragments of one kind of ping.
			found.PeerAdapts = found.PeerAdapts || other.PeerAdapts
		}
		byNode[found.NodeID] = found
	}
	return slices.SortedFunc(maps.Values(byNode), func(a, b NarrowPath) int {
		return cmp.Or(cmp.Compare(a.MTU, b.MTU), a.Addr.Compare(b.Addr))
	}), err
}

// pathProbe is one way to ping a node. Between the machines, its packets are larger by overhead.
type pathProbe struct {
	to       NarrowPath
	path     pathmtu.Path
	overhead int
}

// pathProbes returns the ways to ping a peer. A missing route or device is left to the other checks.
func pathProbes(peer plan.Node, overlays []plan.Overlay) (probes []pathProbe) {
	link, routeMTU := routeTo(peer.Underlay, map[int]netlink.Link{})
	if link == nil {
		return nil
	}
	to := NarrowPath{NodeID: peer.ID, Addr: peer.Underlay, Device: link.Attrs().Name}
	mtu := min(cmp.Or(routeMTU, link.Attrs().MTU), math.MaxUint16)
	overhead := plan.VXLANOverhead(peer.Underlay)
	if peer.Underlay.Is4() {
		probes = append(probes, pathProbe{to: to, path: pathmtu.Path{To: peer.Underlay, Least: leastPlainPing, Most: mtu}})
	}
	o, ok := widestShared(peer, overlays)
	if !ok {
		return probes
	}
	name := o.Bridge
	if o.Ingress {
		name = o.Device // it is not a port of the bridge
	}
	device, err := netlink.LinkByName(name)
	if err != nil {
		return probes
	}
	return append(probes, pathProbe{to: to, overhead: overhead, path: pathmtu.Path{
		From: o.Gateway, To: peer.Gateways[o.ID], Device: device.Attrs().Index,
		Least: leastVXLANPing, Most: min(o.MTU, mtu-overhead),
	}})
}

// widestShared returns the unencrypted network with the largest MTU that the peer is on too, preferably ingress.
func widestShared(peer plan.Node, overlays []plan.Overlay) (widest plan.Overlay, ok bool) {
	for _, o := range overlays {
		if !o.Tunnel && peer.Gateways[o.ID].IsValid() && (o.MTU > widest.MTU || o.MTU == widest.MTU && o.Ingress) {
			widest, ok = o, true
		}
	}
	return widest, ok
}
