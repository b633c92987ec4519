package orchestrator

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

// usesMesh reports whether any of the ports is on the routing mesh. Tasks then need an address on the ingress network.
func usesMesh(ports []swarm.PortConfig) bool { return slices.ContainsFunc(ports, alloc.OnMesh) }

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
			if alloc.OnMesh(c) && p.ports[alloc.PortOf(c)] == old.ID {
				delete(p.ports, alloc.PortOf(c))
				p.retryAllocation = true
			}
		}
	}
	if new == nil {
		return
	}
	for _, c := range new.Endpoint.Ports {
		if _, taken := p.ports[alloc.PortOf(c)]; alloc.OnMesh(c) && c.PublishedPort != 0 && !taken {
			p.ports[alloc.PortOf(c)] = new.ID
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
		return !alloc.OnMesh(c) || c.PublishedPort == 0
	})
	if number, other := x.ports.FirstTaken(fixed, s.id); other != "" {
		return ep, fmt.Sprintf("port '%d' is already in use by service '%s' (%s) as an ingress port; "+
			"publish a different port", number, x.serviceName(other), other)
	}
	for _, c := range fixed {
		x.bookPort(alloc.PortOf(c), s.id)
	}
	for i := range ep.Ports {
		c := &ep.Ports[i]
		if !alloc.OnMesh(*c) || c.PublishedPort != 0 {
			continue
		}
		k := slices.IndexFunc(old.Ports, func(o swarm.PortConfig) bool {
			key := alloc.PortOf(o)
			same := func(have swarm.PortConfig) bool { return alloc.OnMesh(have) && alloc.PortOf(have) == key }
			return alloc.OnMesh(o) && o.Name == c.Name && o.Protocol == c.Protocol && o.TargetPort == c.TargetPort &&
				!slices.ContainsFunc(ep.Ports, same) && x.ports[key] == s.id
		})
		if k >= 0 && !slices.Contains(used, k) {
			used = append(used, k)
			c.PublishedPort = old.Ports[k].PublishedPort
			continue
		}
		if c.PublishedPort = x.ports.FreeDynamic(cluster.Transport(*c)); c.PublishedPort == 0 {
			return ep, fmt.Sprintf("no free published port between %d and %d: publish a port outside this range",
				alloc.FirstDynamicPort, alloc.LastDynamicPort)
		}
		x.bookPort(alloc.PortOf(*c), s.id)
	}
	return x.allocateVIPs(s, ep)
}

func (p *Planner) serviceName(id string) string {
	if s := p.services[id]; s != nil && s.obj != nil {
		return s.obj.Spec.Name
	}
	return id
}
