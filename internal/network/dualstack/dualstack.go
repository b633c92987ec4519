// Package dualstack computes the addresses of IPv6 networks, which are dual-stack overlays. The managers allocate IPv4
// addresses only. An IPv6 address has the same offset in its subnet: 10.0.1.5 in 10.0.1.0/24 is fd00::5 in fd00::/64.
// So every node knows both addresses of a task, also in a cluster whose state is older than IPv6.
package dualstack

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"
)

// MinMTU is the smallest MTU of a device with IPv6.
const MinMTU = 1280

// Subnets are the two subnets of a network. V6 is invalid for a network without IPv6.
type Subnets struct{ V4, V6 netip.Prefix }

// Of returns the subnets of an overlay network, which are invalid until it is allocated. The ingress network always
// has IPv6. Unless the user chose an IPv6 subnet, it is a unique local one (RFC 4193), made from the network's id.
func Of(n *swarm.Network) (s Subnets) {
	if n.IPAMOptions == nil {
		return s
	}
	for _, c := range n.IPAMOptions.Configs {
		if p, _ := netip.ParsePrefix(c.Subnet); p.Addr().Is6() {
			s.V6 = p.Masked()
		} else if !s.V4.IsValid() {
			s.V4 = p.Masked()
		}
	}
	switch {
	case !s.V4.IsValid() || !n.Spec.IPv6Enabled && !n.Spec.Ingress:
		s.V6 = netip.Prefix{}
	case !s.V6.IsValid():
		h := sha256.Sum256([]byte(n.ID))
		s.V6 = netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, h[0], h[1], h[2], h[3], h[4]}), 64)
	}
	return s
}

// To6 returns the IPv6 address that belongs to an IPv4 address, or an invalid one if there is none.
func (s Subnets) To6(a netip.Addr) netip.Addr { return move(a, s.V4, s.V6) }

// To4 is the reverse of To6.
func (s Subnets) To4(a netip.Addr) netip.Addr {
	if four := move(a, s.V6, s.V4); s.To6(four) == a {
		return four
	}
	return netip.Addr{}
}

// CIDR6 works like To6 for an address with a prefix length, as the Engine API has it.
func (s Subnets) CIDR6(cidr string) (_ string, ok bool) {
	p, _ := netip.ParsePrefix(cidr)
	six := s.To6(p.Addr())
	return netip.PrefixFrom(six, s.V6.Bits()).String(), six.IsValid()
}

// move returns the address that has a's offset in another subnet. Only the last 32 bits of the offset count.
func move(a netip.Addr, from, to netip.Prefix) netip.Addr {
	if !from.Contains(a) || !to.IsValid() {
		return netip.Addr{}
	}
	b := to.Addr().As16()
	binary.BigEndian.PutUint32(b[12:], last32(to.Addr())+last32(a)-last32(from.Addr()))
	if moved := netip.AddrFrom16(b).Unmap(); to.Contains(moved) {
		return moved
	}
	return netip.Addr{}
}

func last32(a netip.Addr) uint32 {
	b := a.As16()
	return binary.BigEndian.Uint32(b[12:])
}
