package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// planInput converts the leader's routing table to the input of the data plane. Parts that cannot be parsed are left
// out and named in the error. peers are the other nodes, and self is this node's entry in the table, or nil.
func planInput(nodeID, dataAddr string, node *cluster.Node, networks []*cluster.Network,
	services []protocol.MeshService, peers []plan.Node, self *protocol.Peer,
) (plan.Input, error) {
	var errs []error
	in := plan.Input{Self: plan.Node{ID: nodeID, Alive: true, Gateways: map[string]netip.Addr{}}}
	in.Self.Underlay, _ = netip.ParseAddr(dataAddr)
	subnets := map[string]netip.Prefix{}
	if node != nil {
		if !in.Self.Underlay.IsValid() {
			in.Self.Underlay, _ = netip.ParseAddr(node.DataAddr)
		}
		for id, text := range node.Attachments {
			p, err := netip.ParsePrefix(text)
			if err != nil {
				errs = append(errs, fmt.Errorf("this node has the invalid address %q on network %s; "+
					"please report this as a bug", text, id))
				continue
			}
			in.Self.Gateways[id], subnets[id] = p.Addr(), p.Masked()
		}
	}
	for _, n := range networks {
		if subnet, ok := subnets[n.ID]; ok {
			in.Networks = append(in.Networks, plan.Network{
				ID:       n.ID,
				Name:     n.Spec.Name,
				VNI:      n.VXLANID(),
				Subnet:   subnet,
				Subnet6:  dualstack.Of(&n.Network).V6,
				MTU:      docker.NetworkMTU(n.Network),
				Internal: n.Spec.Internal,
				Ingress:  n.Spec.Ingress,

				Encrypted: n.Encrypted(),
			})
		}
	}
	in.Peers = markKept(peers, services)
	if self == nil && node != nil && node.WireGuard().Policy == cluster.EncryptAlways {
		in.Self.WireGuard = &cluster.WireGuard{Policy: cluster.EncryptAlways} // a new node's first table may lack it
	}
	if self != nil {
		in.Self.WireGuard = self.WireGuard
		if !in.Self.Underlay.IsValid() {
			in.Self.Underlay, _ = netip.ParseAddr(self.Addr)
		}
	}
	for _, s := range services {
		in.Virtuals = append(in.Virtuals, virtualIPs(s)...)
		if len(s.Domains) > 0 {
			in.Proxied = append(in.Proxied, proxied(s))
		}
		ports, err := publishedPorts(s)
		in.Ports = append(in.Ports, ports...)
		errs = append(errs, err)
	}
	return in, errors.Join(errs...)
}

// markKept returns the peers, with Kept set for those that are down and still have replicas in the table. Those
// replicas have no ready replacement, so they keep their traffic while the machine responds to pings.
func markKept(peers []plan.Node, services []protocol.MeshService) []plan.Node {
	down := map[string]int{} // index by node id
	for i := range peers {
		if !peers[i].Alive {
			down[peers[i].ID] = i
		}
	}
	if len(down) == 0 {
		return peers
	}
	peers = slices.Clone(peers)
	for _, s := range services {
		for j := range s.Backends {
			if i, ok := down[s.Backends[j].NodeID]; ok {
				peers[i].Kept = true
			}
		}
	}
	return peers
}

// parsedPeers keeps the peers of the last table in the form of the data plane. Most updates change no peer.
type parsedPeers struct {
	self  string // id of this node, which is left out
	from  []protocol.Peer
	nodes []plan.Node
}

func (c *parsedPeers) of(peers []protocol.Peer) []plan.Node {
	if len(peers) > 0 && len(peers) == len(c.from) && &peers[0] == &c.from[0] {
		return c.nodes
	}
	from, nodes := c.from, c.nodes // all lists are sorted by id
	c.from, c.nodes = peers, make([]plan.Node, 0, len(peers))
	for i := range peers {
		p := &peers[i]
		if p.NodeID == c.self {
			continue
		}
		for len(from) > 0 && from[0].NodeID < p.NodeID {
			from = from[1:]
		}
		for len(nodes) > 0 && nodes[0].ID < p.NodeID {
			nodes = nodes[1:]
		}
		if len(nodes) > 0 && nodes[0].ID == p.NodeID && sameEntry(&from[0], p) {
			c.nodes, from, nodes = append(c.nodes, nodes[0]), from[1:], nodes[1:]
		} else if addr, err := netip.ParseAddr(p.Addr); err == nil { // a node has no address before its first session
			c.nodes = append(c.nodes, peer(*p, addr))
		}
	}
	return c.nodes
}

// sameEntry reports whether two tables share the entry of a peer. Entries are never modified.
func sameEntry(a, b *protocol.Peer) bool {
	sameEndpoint := a.Addr == b.Addr && a.WireGuard == b.WireGuard
	sameLiveness := a.Down == b.Down && a.Suspect == b.Suspect
	if !sameEndpoint || !sameLiveness {
		return false
	}
	return reflect.ValueOf(a.Attachments).Pointer() == reflect.ValueOf(b.Attachments).Pointer()
}

func peer(p protocol.Peer, addr netip.Addr) plan.Node {
	n := plan.Node{
		ID:       p.NodeID,
		Underlay: addr,
		Alive:    !p.Down,
		Suspect:  p.Suspect,
		Gateways: map[string]netip.Addr{},
	}
	n.WireGuard = p.WireGuard
	for id, text := range p.Attachments {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			n.Gateways[id] = prefix.Addr()
		}
	}
	return n
}

// publishedPorts returns the ports of a service in the routing mesh, with the service's replicas.
func publishedPorts(s protocol.MeshService) (ports []plan.PublishedPort, err error) {
	var errs []error
	if len(s.Ports) == 0 {
		return nil, nil
	}
	backends := make([]plan.Backend, 0, len(s.Backends))
	own := map[int]*protocol.Backend{} // replicas with their own ports, by index in backends
	for i := range s.Backends {
		b := &s.Backends[i]
		if b.Addr == "" {
			continue // the replica is on no published port
		}
		addr, err := netip.ParseAddr(b.Addr)
		if err != nil {
			errs = append(errs, fmt.Errorf("task %s of service %s has the invalid address %q; "+
				"please report this as a bug", b.TaskID, s.Name, b.Addr))
			continue
		}
		if b.Own != nil {
			own[len(backends)] = b
		}
		backends = append(backends, backend(b, addr))
	}
	for _, p := range s.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost || p.PublishedPort == 0 {
			continue
		}
		proto, err := plan.ParseProtocol(string(cluster.Transport(p)))
		if err != nil {
			continue // the API has warned of an SCTP port; an error would fail every update of the routes
		}
		ports = append(ports, plan.PublishedPort{
			ServiceID: s.ServiceID,
			Name:      s.Name,
			Protocol:  proto,
			Published: uint16(p.PublishedPort),
			Target:    uint16(p.TargetPort),
			Addr:      cluster.HostAddress(p),
			Backends:  withTargets(backends, own, p),
			BySource:  s.BySource,
		})
	}
	markIPv6(ports, s.Backends)
	return ports, errors.Join(errs...)
}

// proxied returns a service with domains, and its replicas on the ingress network.
func proxied(s protocol.MeshService) plan.Proxied {
	p := plan.Proxied{ServiceID: s.ServiceID, Name: s.Name}
	for i := range s.Backends {
		if addr, err := netip.ParseAddr(s.Backends[i].Addr); err == nil {
			p.Backends = append(p.Backends, backend(&s.Backends[i], addr))
		}
	}
	return p
}

// withTargets returns the backends of one published port, each with the target port that it was started with.
func withTargets(backends []plan.Backend, own map[int]*protocol.Backend, p swarm.PortConfig) []plan.Backend {
	if len(own) == 0 {
		return backends
	}
	backends = slices.Clone(backends)
	for i, b := range own {
		backends[i].Target = uint16(b.Target(p))
		backends[i].Draining = b.Draining || backends[i].Target == 0
	}
	return backends
}

// virtualIPs returns the virtual IPs of a service, each with the replicas on its network.
func virtualIPs(s protocol.MeshService) (out []plan.Virtual) {
	for _, n := range s.Networks {
		vip, err := netip.ParseAddr(n.VIP)
		if err != nil {
			continue // endpoint mode dnsrr
		}
		v := plan.Virtual{ServiceID: s.ServiceID, Name: s.Name, NetworkID: n.NetworkID, Addr: vip, BySource: s.BySource}
		for _, b := range s.Backends {
			if addr := addrOn(b, n.NetworkID); addr.IsValid() {
				if v.Backends == nil {
					v.Backends = make([]plan.Backend, 0, len(s.Backends))
				}
				e := backend(&b, addr)
				e.Draining, e.IPv6 = b.Draining && !b.Inside, b.IPv6.Has(protocol.IPv6Networks)
				v.Backends = append(v.Backends, e)
			}
		}
		out = append(out, v)
	}
	return out
}

func backend(b *protocol.Backend, addr netip.Addr) plan.Backend {
	return plan.Backend{TaskID: b.TaskID, NodeID: b.NodeID, Addr: addr, Draining: b.Draining, Replica: b.Slot}
}
