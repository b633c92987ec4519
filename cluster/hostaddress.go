package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// A published port may be bound to localhost or one IP, which is called its host address. Docker's type has no field
// for it, so it is part of the protocol: "tcp@127.0.0.1". A program that knows no host addresses then sees an unknown
// protocol, and refuses the port or leaves it closed. It would ignore a label, and open the port on all addresses.
const hostAddressMark = "@"

// ParseHostAddress parses a host address as users write it. The result is invalid for "" and "::", which mean all
// addresses. 0.0.0.0 means all IPv4 addresses.
func ParseHostAddress(text string) (netip.Addr, error) {
	if text == "" {
		return netip.Addr{}, nil
	}
	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	switch a = a.Unmap(); {
	case err != nil:
		return netip.Addr{}, fmt.Errorf("the host address %q is not an IP address such as 127.0.0.1 or ::1", text)
	case a.Zone() != "", a.IsMulticast(), a.Is6() && a.IsLinkLocalUnicast():
		return netip.Addr{}, fmt.Errorf("a port cannot be published on the link-local or multicast address %q: "+
			"use a loopback address or another address of a node", text)
	case a == netip.IPv6Unspecified():
		return netip.Addr{}, nil
	}
	return a, nil
}

// WithHostAddress returns a port that is open on addr only, or on all addresses if addr is invalid.
func WithHostAddress(p swarm.PortConfig, addr netip.Addr) swarm.PortConfig {
	if addr.IsValid() {
		p.Protocol = Transport(p) + swarm.PortConfigProtocol(hostAddressMark+addr.String())
	} else if HostAddress(p).IsValid() {
		p.Protocol = Transport(p)
	}
	return p
}

// HostAddress returns the only address on which a port is open. It is invalid if the port has none.
func HostAddress(p swarm.PortConfig) netip.Addr {
	_, text, _ := strings.Cut(string(p.Protocol), hostAddressMark)
	a, _ := ParseHostAddress(text)
	return a
}

// Transport returns the protocol of a port without its host address. A malformed address stays, so that the protocol is
// unknown.
func Transport(p swarm.PortConfig) swarm.PortConfigProtocol {
	if HostAddress(p).IsValid() {
		name, _, _ := strings.Cut(string(p.Protocol), hostAddressMark)
		p.Protocol = swarm.PortConfigProtocol(name)
	}
	return cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP)
}

// CoversAddresses reports whether port a is open on every address on which port b is.
func CoversAddresses(a, b swarm.PortConfig) bool {
	x, y := HostAddress(a), HostAddress(b)
	return !x.IsValid() || x == y || x == netip.IPv4Unspecified() && y.Is4()
}

// PortsOverlap reports whether two ports have the same published number and protocol on at least one address.
func PortsOverlap(a, b swarm.PortConfig) bool {
	return a.PublishedPort != 0 && a.PublishedPort == b.PublishedPort && Transport(a) == Transport(b) &&
		(CoversAddresses(a, b) || CoversAddresses(b, a))
}
