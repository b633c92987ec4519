package orchestrator

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

// This file allocates a service's endpoint: its published ports on the routing mesh, and its virtual IPs. A dynamic
// port is one whose number the user left open.

// usesMesh reports whether any of the ports is on the routing mesh. Tasks then need an address on the ingress network.
func usesMesh(ports []swarm.PortConfig) bool { return slices.ContainsFunc(ports, alloc.OnMesh) }

// holdEndpoint marks the ports and virtual IPs of new as used, and those of old that new does not have as free. Either
// may be nil.
func (al *allocator) holdEndpoint(old, new *cluster.Service) {
	if old != nil && new != nil && reflect.DeepEqual(old.Endpoint, new.Endpoint) {
		return
	}
	if new != nil { // before old, so that addresses in both stay in use
		for _, v := range new.Endpoint.VirtualIPs {
			al.holdAddress(v.NetworkID, v.Addr, true)
		}
	}
	if old != nil {
		for _, v := range old.Endpoint.VirtualIPs {
			al.holdAddress(v.NetworkID, v.Addr, false)
		}
		for _, c := range old.Endpoint.Ports {
			if alloc.OnMesh(c) && al.ports[alloc.PortOf(c)] == old.ID {
				delete(al.ports, alloc.PortOf(c))
				al.retryAllocation = true
			}
		}
	}
	if new == nil {
		return
	}
	for _, c := range new.Endpoint.Ports {
		if _, taken := al.ports[alloc.PortOf(c)]; alloc.OnMesh(c) && c.PublishedPort != 0 && !taken {
			al.ports[alloc.PortOf(c)] = new.ID
		}
	}
}

// allocateService allocates the service's ports and virtual IPs (swarm-semantics.md, 5.2 and 5.3). The service keeps
// what it has. If something cannot be allocated, the service stays as it is and its new tasks carry the reason.
func (al *allocator) allocateService(tx *draft, s *service) {
	s.allocationDue = false
	want, err := al.allocateEndpoint(tx, s)
	if err != s.unallocated {
		s.unallocated = err
		if err != "" {
			tx.record(Decision{Kind: Allocation, ServiceID: s.id, Reason: err})
		}
		if len(s.pending) > 0 {
			tx.retryPending(s)
		}
	}
	if err != "" {
		al.unallocatedServices[s] = struct{}{}
		return
	}
	delete(al.unallocatedServices, s)
	if kept := al.keptVIPs(tx.snap, s, want); len(kept) > 0 {
		want.VirtualIPs = append(want.VirtualIPs, kept...)
		al.unallocatedServices[s] = struct{}{} // check again when a task has released its addresses
	}
	if !reflect.DeepEqual(want, s.obj.Endpoint) {
		s.allocationDue = true // check again until the change is committed
		tx.editService(s).Endpoint = want
	}
}

// allocateEndpoint returns the complete endpoint of a service, or the reason why it cannot have one.
func (al *allocator) allocateEndpoint(tx *draft, s *service) (swarm.Endpoint, string) {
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
	if number, other := al.ports.FirstTaken(fixed, s.id); other != "" {
		return ep, fmt.Sprintf("port '%d' is already in use by service '%s' (%s) as an ingress port; "+
			"publish a different port", number, serviceName(tx.snap, other), other)
	}
	for _, c := range fixed {
		al.bookPort(tx, alloc.PortOf(c), s.id)
	}
	for i := range ep.Ports {
		c := &ep.Ports[i]
		if !alloc.OnMesh(*c) || c.PublishedPort != 0 {
			continue
		}
		k := slices.IndexFunc(old.Ports, func(o swarm.PortConfig) bool {
			key := alloc.PortOf(o)
			same := func(have swarm.PortConfig) bool { return alloc.OnMesh(have) && alloc.PortOf(have) == key }
			if !alloc.OnMesh(o) || !sameTarget(o, *c) {
				return false
			}
			// A dynamic port keeps its number if the service still holds it and none of its other ports has it.
			return !slices.ContainsFunc(ep.Ports, same) && al.ports[key] == s.id
		})
		if k >= 0 && !slices.Contains(used, k) {
			used = append(used, k)
			c.PublishedPort = old.Ports[k].PublishedPort
			continue
		}
		if c.PublishedPort = al.ports.FreeDynamic(cluster.Transport(*c)); c.PublishedPort == 0 {
			return ep, fmt.Sprintf("no free published port between %d and %d: publish a port outside this range",
				alloc.FirstDynamicPort, alloc.LastDynamicPort)
		}
		al.bookPort(tx, alloc.PortOf(*c), s.id)
	}
	return al.allocateVIPs(tx, s, ep)
}

// sameTarget reports whether two entries publish the same port of the container under the same name.
func sameTarget(a, b swarm.PortConfig) bool {
	return a.Name == b.Name && a.Protocol == b.Protocol && a.TargetPort == b.TargetPort
}

// bookPort reserves a published port until the end of the pass.
func (al *allocator) bookPort(tx *draft, key alloc.Port, service string) {
	if _, taken := al.ports[key]; taken {
		return
	}
	al.ports[key] = service
	tx.undo = append(tx.undo, func() { delete(al.ports, key) })
}

func serviceName(snap *cluster.Snapshot, id string) string {
	if s := snap.Service(id); s != nil {
		return s.Spec.Name
	}
	return id
}
