// Package alloc has the pools from which the orchestrator takes subnets, addresses and published ports. The pools know
// nothing of passes: the caller gives back what a pass took and did not commit.
package alloc

import (
	"encoding/binary"
	"net/netip"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/orchestrator/internal/intset"
)

// IPPool has the addresses of one IPv4 subnet. Addresses are offsets from the first address of the subnet.
type IPPool struct {
	prefix netip.Prefix
	base   uint32
	// first and last limit the allocated addresses: to the range that the user chose, or to all hosts of the subnet.
	first, last uint32
	// used has the held addresses and, permanently, the gateway's address.
	used intset.Set
	// extra counts the second and further holders of an address. An address may have two holders while a batch of
	// events is observed, while a task waits to inherit it, and after a failure. It is free when it has none.
	extra map[uint32]int
	// cursor is where the next search begins: after the last allocated address (swarm-semantics.md, 5.3), so that a
	// freed address is not used again at once.
	cursor uint32
	// nodesEnd is the end of the addresses that are reserved for nodes, 0 if none are. nodeCursor is their cursor.
	nodesEnd, nodeCursor uint32
}

// nodeAddresses is the number of addresses that a large ingress network reserves for nodes. The host part of a node's
// address is part of packet marks, in which the rules of Kubernetes use the bits 0x4000 and 0x8000. The reservation
// ends when either part is full.
const nodeAddresses = 0x2000

// ReserveForNodes reserves the lowest addresses for nodes, if the pool is large enough to have those bits.
func (p *IPPool) ReserveForNodes() {
	if p.first < nodeAddresses && p.last >= 2*nodeAddresses {
		p.nodesEnd, p.nodeCursor = nodeAddresses, p.first
	}
}

// AllocateForNode works like Allocate, and prefers the addresses that are reserved for nodes.
func (p *IPPool) AllocateForNode() (cidr string, at uint32, ok bool) {
	if p.nodesEnd > 0 {
		if cidr, at, ok = p.allocateBetween(p.first, p.nodesEnd-1, &p.nodeCursor); ok {
			return cidr, at, true
		}
	}
	return p.Allocate()
}

// NewIPPool returns the pool of an allocated subnet; ok is false if the subnet is not IPv4.
func NewIPPool(c swarm.IPAMConfig) (p *IPPool, ok bool) {
	prefix, err := netip.ParsePrefix(c.Subnet)
	if err != nil || !prefix.Addr().Is4() {
		return nil, false
	}
	prefix = prefix.Masked()
	p = &IPPool{prefix: prefix, base: addrToUint32(prefix.Addr())}
	p.last = uint32(1)<<(32-prefix.Bits()) - 1
	if prefix.Bits() < 31 { // the first address is the network's, the last is for broadcasts
		p.first, p.last = 1, p.last-1
	}
	if r, err := netip.ParsePrefix(c.Range); err == nil && r.Bits() >= prefix.Bits() && prefix.Contains(r.Addr()) {
		from := addrToUint32(r.Masked().Addr()) - p.base
		p.first = max(p.first, from)
		p.last = min(p.last, from+uint32(1)<<(32-r.Bits())-1)
	}
	if g, err := netip.ParseAddr(c.Gateway); err == nil && prefix.Contains(g) {
		p.used.Put(int(addrToUint32(g)-p.base), true)
	}
	p.cursor = p.first
	return p, true
}

func addrToUint32(a netip.Addr) uint32 {
	b := a.As4()
	return binary.BigEndian.Uint32(b[:])
}

// Allocate returns the next free address in CIDR form, as tasks, nodes and virtual IPs carry it.
func (p *IPPool) Allocate() (cidr string, at uint32, ok bool) {
	cidr, at, ok = p.allocateBetween(max(p.first, p.nodesEnd), p.last, &p.cursor)
	if !ok && p.nodesEnd > 0 {
		return p.allocateBetween(p.first, p.nodesEnd-1, &p.nodeCursor)
	}
	return cidr, at, ok
}

func (p *IPPool) allocateBetween(first, last uint32, cursor *uint32) (cidr string, at uint32, ok bool) {
	at, ok = p.findFree(max(*cursor, first), last)
	if !ok && *cursor > first {
		at, ok = p.findFree(first, *cursor-1)
	}
	if !ok {
		return "", 0, false
	}
	p.used.Put(int(at), true)
	if *cursor = at + 1; *cursor > last {
		*cursor = first
	}
	return p.cidr(at), at, true
}

func (p *IPPool) findFree(from, to uint32) (uint32, bool) {
	at := p.used.Gap(int(from))
	return uint32(at), at <= int(to)
}

func (p *IPPool) cidr(at uint32) string {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], p.base+at)
	return netip.PrefixFrom(netip.AddrFrom4(b), p.prefix.Bits()).String()
}

// Offset returns the offset of an address, which may have a prefix length; ok is false if it is not in the subnet.
func (p *IPPool) Offset(a string) (uint32, bool) {
	prefix, err := netip.ParsePrefix(a)
	addr := prefix.Addr()
	if err != nil {
		if addr, err = netip.ParseAddr(a); err != nil {
			return 0, false
		}
	}
	if !p.prefix.Contains(addr) {
		return 0, false
	}
	return addrToUint32(addr) - p.base, true
}

// Hold adds a holder of the address, whether the address is free or not.
func (p *IPPool) Hold(at uint32) {
	if !p.used.Has(int(at)) {
		p.used.Put(int(at), true)
		return
	}
	if p.extra == nil {
		p.extra = make(map[uint32]int)
	}
	p.extra[at]++
}

// Release removes one holder of the address and reports whether the address is free now.
func (p *IPPool) Release(at uint32) bool {
	switch n := p.extra[at]; {
	case n == 0:
		p.used.Put(int(at), false)
		return true
	case n == 1:
		delete(p.extra, at)
	default:
		p.extra[at] = n - 1
	}
	return false
}

// ResumeAfter moves the cursor behind an address that was allocated earlier.
func (p *IPPool) ResumeAfter(at uint32) {
	if p.cursor = at + 1; p.cursor > p.last || p.cursor < p.first {
		p.cursor = p.first
	}
}

// FirstHost returns the lowest address that can be allocated, without prefix length.
func (p *IPPool) FirstHost() string {
	host, _, _ := strings.Cut(p.cidr(p.first), "/")
	return host
}

// Take allocates the address that a user chose. It returns "" if the address is in use or not a host's.
func (p *IPPool) Take(at uint32) (cidr string) {
	if at == 0 || at > p.last || p.used.Has(int(at)) {
		return ""
	}
	p.used.Put(int(at), true)
	return p.cidr(at)
}

// Held returns the number of addresses in use, and of those among them that have several holders.
func (p *IPPool) Held() (all, shared int) { return p.used.Len(), len(p.extra) }
