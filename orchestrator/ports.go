package orchestrator

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/statuscode"
)

// These published ports are allocated if the user chose none (swarm-semantics.md, 5.2).
const (
	firstDynamicPort = 30000
	lastDynamicPort  = 32767
)

// port is one port of the routing mesh. Each protocol has its own ports, and so has each host address.
type port struct {
	protocol swarm.PortConfigProtocol
	number   uint32
}

func portOf(c swarm.PortConfig) port {
	return port{cmp.Or(c.Protocol, swarm.PortConfigProtocolTCP), c.PublishedPort}
}

// onMesh reports whether every node publishes the port. Otherwise only the task's node does.
func onMesh(c swarm.PortConfig) bool {
	return cmp.Or(c.PublishMode, swarm.PortConfigPublishModeIngress) == swarm.PortConfigPublishModeIngress
}

// usesMesh reports whether any of the ports is on the routing mesh. Tasks then need an address on the ingress network.
func usesMesh(ports []swarm.PortConfig) bool { return slices.ContainsFunc(ports, onMesh) }

// holdEndpoint marks the ports and virtual IPs of new as used, and those of old that new does not have as free. Either
// may be nil.
func (p *Planner) holdEndpoint(old, new *cluster.Service) {
	if old != nil && new != nil && reflect.DeepEqual(old.Endpoint, new.Endpoint) {
		return
	}
	if new != nil { // before old, so that addresses in both stay in use
		for _, v := range new.Endpoint.VirtualIPs {
			p.holdAddress(v.NetworkID, v.Addr, true)
		}
	}
	if old != nil {
		for _, v := range old.Endpoint.VirtualIPs {
			p.holdAddress(v.NetworkID, v.Addr, false)
		}
		for _, c := range old.Endpoint.Ports {
			if onMesh(c) && p.ports[portOf(c)] == old.ID {
				delete(p.ports, portOf(c))
				p.retryAllocation = true
			}
		}
	}
	if new == nil {
		return
	}
	for _, c := range new.Endpoint.Ports {
		if _, taken := p.ports[portOf(c)]; onMesh(c) && c.PublishedPort != 0 && !taken {
			p.ports[portOf(c)] = new.ID
		}
	}
}

// allocateService allocates the service's ports and virtual IPs (swarm-semantics.md, 5.2 and 5.3). The service keeps
// what it has. If something cannot be allocated, the service stays as it is and its new tasks carry the reason.
func (x *pass) allocateService(s *service) {
	s.allocationDue = false
	want, err := x.allocateEndpoint(s)
	if err != s.unallocated {
		s.unallocated = err
		if err != "" {
			x.record(Decision{Kind: Allocation, ServiceID: s.id, Reason: err})
		}
		if len(s.pending) > 0 {
			x.retryPending(s)
		}
	}
	if err != "" {
		x.unallocatedServices[s] = struct{}{}
		return
	}
	delete(x.unallocatedServices, s)
	if kept := x.keptVIPs(s, want); len(kept) > 0 {
		want.VirtualIPs = append(want.VirtualIPs, kept...)
		x.unallocatedServices[s] = struct{}{} // check again when a task has released its addresses
	}
	if !reflect.DeepEqual(want, s.obj.Endpoint) {
		s.allocationDue = true // check again until the change is committed
		x.editService(s).Endpoint = want
	}
}

// allocateEndpoint returns the complete endpoint of a service, or the reason why it cannot have one.
func (x *pass) allocateEndpoint(s *service) (swarm.Endpoint, string) {
	var ep swarm.Endpoint
	if spec := s.obj.Spec.EndpointSpec; spec != nil {
		ep.Spec = *spec
	}
	old := s.obj.Endpoint
	if len(ep.Spec.Ports) > 0 {
		ep.Ports = slices.Clone(ep.Spec.Ports)
	}
	var used []int // indexes of old.Ports whose published port one of the new ports keeps
	fixed := slices.DeleteFunc(slices.Clone(ep.Ports), func(c swarm.PortConfig) bool {
		return !onMesh(c) || c.PublishedPort == 0
	})
	if number, other := firstTakenPort(x.ports, fixed, s.id); other != "" {
		return ep, fmt.Sprintf("port '%d' is already in use by service '%s' (%s) as an ingress port; "+
			"publish a different port", number, x.serviceName(other), other)
	}
	for _, c := range fixed {
		x.bookPort(portOf(c), s.id)
	}
	for i := range ep.Ports {
		c := &ep.Ports[i]
		if !onMesh(*c) || c.PublishedPort != 0 {
			continue
		}
		k := slices.IndexFunc(old.Ports, func(o swarm.PortConfig) bool {
			same := func(have swarm.PortConfig) bool { return onMesh(have) && portOf(have) == portOf(o) }
			return onMesh(o) && o.Name == c.Name && o.Protocol == c.Protocol && o.TargetPort == c.TargetPort &&
				!slices.ContainsFunc(ep.Ports, same) && x.ports[portOf(o)] == s.id
		})
		if k >= 0 && !slices.Contains(used, k) {
			used = append(used, k)
			c.PublishedPort = old.Ports[k].PublishedPort
			continue
		}
		taken := takenDynamicPorts(x.ports, cluster.Transport(*c))
		for n := uint32(firstDynamicPort); n <= lastDynamicPort && c.PublishedPort == 0; n++ {
			if !taken[n-firstDynamicPort] {
				c.PublishedPort = n
				x.bookPort(portOf(*c), s.id)
			}
		}
		if c.PublishedPort == 0 {
			return ep, fmt.Sprintf("no free published port between %d and %d: publish a port outside this range",
				firstDynamicPort, lastDynamicPort)
		}
	}
	return x.allocateVIPs(s, ep)
}

// firstTakenPort returns the lowest of the wanted ports that another service has on one of its addresses, and that
// service's id. The id is "" if all are free.
func firstTakenPort(ports map[port]string, wanted []swarm.PortConfig, self string) (number uint32, other string) {
	if len(wanted) == 0 {
		return 0, ""
	}
	byNumber := map[uint32][]swarm.PortConfig{}
	for _, c := range wanted {
		byNumber[c.PublishedPort] = append(byNumber[c.PublishedPort], c)
	}
	for p, id := range ports {
		held := swarm.PortConfig{Protocol: p.protocol, PublishedPort: p.number}
		for _, c := range byNumber[p.number] {
			first := other == "" || cmp.Or(cmp.Compare(p.number, number), cmp.Compare(id, other)) < 0
			if id != self && first && cluster.PortsOverlap(c, held) {
				number, other = p.number, id
			}
		}
	}
	return number, other
}

// takenDynamicPorts reports for each number from firstDynamicPort on whether it is used on any host address.
func takenDynamicPorts(ports map[port]string, transport swarm.PortConfigProtocol) []bool {
	taken := make([]bool, lastDynamicPort-firstDynamicPort+1)
	for p := range ports {
		if p.number >= firstDynamicPort && p.number <= lastDynamicPort &&
			cluster.Transport(swarm.PortConfig{Protocol: p.protocol}) == transport {
			taken[p.number-firstDynamicPort] = true
		}
	}
	return taken
}

// allocateVIPs adds one virtual IP for each of the service's networks to ep, ingress first.
func (x *pass) allocateVIPs(s *service, ep swarm.Endpoint) (swarm.Endpoint, string) {
	var nets []*network
	if usesMesh(ep.Spec.Ports) {
		n := x.networks[x.ingress]
		if n == nil {
			return ep, errNoIngress
		}
		nets = append(nets, n)
	}
	for _, a := range networks(&s.obj.Spec.TaskTemplate, s.obj) {
		if n := x.findNetwork(a.Target); n != nil && !n.local && !slices.Contains(nets, n) {
			nets = append(nets, n)
		}
	}
	for _, n := range nets {
		if !n.allocated() {
			why := cmp.Or(n.unallocated, "it was just created and is still being set up")
			return ep, fmt.Sprintf("network %s is not allocated: %s", n.obj.Spec.Name, why)
		}
		if ep.Spec.Mode == swarm.ResolutionModeDNSRR {
			continue
		}
		addr := ""
		for _, v := range s.obj.Endpoint.VirtualIPs {
			if v.NetworkID == n.obj.ID {
				addr = v.Addr
			}
		}
		if _, _, ours := n.find(addr); !ours {
			if addr = x.bookAddress(n); addr == "" {
				return ep, statuscode.NoAddress.Text() + " while allocating VIP (the service's virtual IP); network " +
					n.obj.Spec.Name + fullNetwork
			}
		}
		ep.VirtualIPs = append(ep.VirtualIPs, swarm.EndpointVirtualIP{NetworkID: n.obj.ID, Addr: addr})
	}
	return ep, ""
}

// keptVIPs returns the virtual IPs on networks that the spec has left and that tasks of the service are still on.
// Clients reach these tasks by the same address until the last one has ended, and after a rollback.
func (x *pass) keptVIPs(s *service, want swarm.Endpoint) (kept []swarm.EndpointVirtualIP) {
	if want.Spec.Mode == swarm.ResolutionModeDNSRR {
		return nil
	}
	for _, v := range s.obj.Endpoint.VirtualIPs {
		wanted := func(w swarm.EndpointVirtualIP) bool { return w.NetworkID == v.NetworkID }
		if v.NetworkID == x.ingress || x.networks[v.NetworkID] == nil || slices.ContainsFunc(want.VirtualIPs, wanted) {
			continue
		}
		onNetwork := func(a swarm.NetworkAttachment) bool { return a.Network.ID == v.NetworkID }
		for t := range x.snap.TasksOfService(s.id) {
			if holdsAddresses(t) && slices.ContainsFunc(t.NetworksAttachments, onNetwork) {
				kept = append(kept, v)
				break
			}
		}
	}
	return kept
}

func (p *Planner) serviceName(id string) string {
	if s := p.services[id]; s != nil && s.obj != nil {
		return s.obj.Spec.Name
	}
	return id
}
