package wireguard

import (
	"crypto/sha256"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
)

// The WireGuard device is in a network namespace of its own, where each node has a /30 derived from its id: one address
// to receive VXLAN packets, two to send them, and one for pings. WireGuard allows a source address for only one key, so
// the two sources alternate with each key rotation (generation).

// number identifies a node inside the namespace, and determines its addresses there. No other network is reachable from
// the namespace, so any range will do.
type number uint32

const numberBits = 26

// numbers returns different numbers for node ids. All nodes compute the same ones.
func numbers(ids []string) map[string]number {
	all, taken := make(map[string]number, len(ids)), make(map[number]bool, len(ids))
	for _, id := range slices.Sorted(slices.Values(ids)) {
		for sum := sha256.Sum256([]byte(id)); all[id] == 0; sum = sha256.Sum256(sum[:]) {
			if n := number(binary.BigEndian.Uint32(sum[:]) >> (32 - numberBits)); !taken[n] {
				all[id], taken[n] = n, true
			}
		}
	}
	return all
}

func (n number) addr(offset uint32) netip.Addr {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], 16<<24|uint32(n)<<2|offset)
	return netip.AddrFrom4(b)
}

// destination returns the address to which VXLAN packets for the node are sent.
func (n number) destination() netip.Addr { return n.addr(0) }

// source returns the source address of the node's VXLAN packets while it has the key of that generation.
func (n number) source(generation uint32) netip.Addr { return n.addr(1 + generation%2) }

// block contains all addresses of the node.
func (n number) block() netip.Prefix { return netip.PrefixFrom(n.destination(), 30) }

// ping returns the address for pings, which are never relayed.
func (n number) ping() netip.Addr { return n.addr(3) }

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), 32)}
}

func single(a netip.Addr) *net.IPNet { return ipNet(netip.PrefixFrom(a, 32)) }
