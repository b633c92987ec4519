package plan

import (
	"hash/fnv"
	"net/netip"
)

// A published port that is bound to localhost or one IP has that IP as its host address.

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
