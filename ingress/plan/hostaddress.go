package plan

import (
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"
)

// A published port that is bound to localhost or one IP has that IP as its host address. A service with such a port, or
// with an access restriction on a domain (Guarded), is confined: other containers on the ingress network must not
// connect to its replicas directly, which would bypass the restriction.

// Key returns the key of the port as its clients see it.
func (p PublishedPort) Key() PortKey {
	return PortKey{Protocol: p.Protocol, Port: p.Published, Addr: p.Addr}
}

// In4 returns the key of a published port in the table for IPv4. A port on an IPv6 address is there too, because the
// daemon's proxy reaches replicas over IPv4. It has a loopback address that stands for the IPv6 address.
func (k PortKey) In4() PortKey {
	switch {
	case k.Addr.IsUnspecified():
		k.Addr = netip.Addr{}
	case k.Addr.Is6():
		h := fnv.New32a()
		h.Write(k.Addr.AsSlice())
		n := h.Sum32()
		k.Addr = netip.AddrFrom4([4]byte{127, 128 | byte(n>>16)%127, byte(n >> 8), byte(n)})
	}
	return k
}

// inTable6 reports whether the table for IPv6 has a published port. Clients of a port on ::1 always use the proxy.
func (k PortKey) inTable6() bool { return !k.Addr.Is4() && !k.Addr.IsLoopback() }

// ConfinedServices returns the sorted ids of the services that publish a port on one host address.
func ConfinedServices(ports []PublishedPort) (ids []string) {
	for _, p := range ports {
		if p.Addr.IsValid() && !p.Addr.IsUnspecified() {
			ids = append(ids, p.ServiceID)
		}
	}
	return sorted(ids, strings.Compare)
}

// ToConfine returns the sorted ids of the services that other containers must not reach on the ingress network.
func (in *Input) ToConfine() []string {
	ids := ConfinedServices(in.Ports)
	for _, p := range in.Proxied {
		if p.Guarded {
			ids = append(ids, p.ServiceID)
		}
	}
	return sorted(ids, strings.Compare)
}

// confine keeps other containers on the ingress network away from the replicas of confined services. It builds an
// allowlist (Reachable) of all other replicas: a denylist would miss a replica that listens before it becomes a
// backend. Exempt has the pairs of source and destination that pass anyway.
func (b *builder) confine() {
	if b.ingress == nil || len(b.in.Confined) == 0 {
		return
	}
	b.out.Table.Confining = true
	b.out.Table.Exempt = slices.Clone(b.in.Exempt)
	add := func(service string, backends []Backend) {
		_, confined := slices.BinarySearch(b.in.Confined, service)
		for _, e := range backends {
			if !confined && b.ingress.Subnet.Contains(e.Addr) {
				b.out.Table.Reachable = append(b.out.Table.Reachable, e.Addr)
			}
		}
	}
	for _, p := range b.in.Ports {
		add(p.ServiceID, p.Backends)
	}
	for _, p := range b.in.Proxied {
		add(p.ServiceID, p.Backends)
	}
}
