package orchestrator

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/internal/hostrange"
)

// sparePools are used if the nodes' own routes leave no room in the cluster's pools. Engines and clouds rarely use
// these addresses.
var sparePools = []netip.Prefix{netip.MustParsePrefix("172.24.0.0/14"), netip.MustParsePrefix("198.18.0.0/15")}

const (
	// ingressBits is the size of a new ingress network. Every node has an address there, and so has every task with a
	// published port. The host part of a node's address must fit in a conntrack zone, which has 16 bits.
	ingressBits = 16
	// siteBits is the usual size of the network around a machine. A machine in a VPC has a route for its own subnet
	// only, and reaches the VPC's other subnets by its default route.
	siteBits = 16
)

// freeSubnet returns a subnet that overlaps neither with another network nor with what the nodes use themselves.
func (x *pass) freeSubnet(ingress bool) (netip.Prefix, bool) {
	networks := slices.Collect(maps.Keys(x.subnets))
	if _, ok := x.nextSubnet(x.addressPools, newPrefixSet(networks)); !ok {
		return netip.Prefix{}, false // the cluster's own networks have filled the pools
	}
	used, sites := slices.Clone(networks), slices.Clone(networks)
	for n := range x.snap.Nodes() {
		for _, r := range hostrange.Of(n) {
			used, sites = append(used, r.Prefix), append(sites, hostrange.Widen(r.Prefix, siteBits))
		}
	}
	for _, pools := range [][]netip.Prefix{x.addressPools, sparePools} {
		for _, avoid := range [][]netip.Prefix{sites, used} {
			taken := newPrefixSet(avoid)
			if ingress {
				if s, ok := x.largeSubnet(pools, taken); ok {
					return s, true
				}
			}
			if s, ok := x.nextSubnet(pools, taken); ok {
				return s, true
			}
		}
	}
	return netip.Prefix{}, false
}

// nextSubnet returns a free subnet of the default size: the first one after lastSubnet, or else the first.
func (p *Planner) nextSubnet(pools []netip.Prefix, taken prefixSet) (found netip.Prefix, ok bool) {
	behind := !slices.ContainsFunc(pools, p.lastSubnet.Overlaps)
	for _, pool := range pools {
		for i := range countSubnets(pool, p.subnetBits) {
			s := subnetAt(pool, p.subnetBits, i)
			if (behind || !ok) && !taken.overlaps(s) {
				if behind {
					return s, true
				}
				found, ok = s, true
			}
			behind = behind || s == p.lastSubnet
		}
	}
	return found, ok
}

// largeSubnet returns a subnet for the ingress network, of at most a quarter of its pool. It is at the end of the
// pool, because people choose their own subnets at the beginning.
func (p *Planner) largeSubnet(pools []netip.Prefix, taken prefixSet) (netip.Prefix, bool) {
	for bits := ingressBits; bits < min(p.subnetBits, defaultSubnetBits); bits++ {
		for _, pool := range pools {
			count := countSubnets(pool, bits)
			for i := count - 1; i >= 0 && count >= 4; i-- {
				if s := subnetAt(pool, bits, i); !taken.overlaps(s) {
					return s, true
				}
			}
		}
	}
	return netip.Prefix{}, false
}

func countSubnets(pool netip.Prefix, bits int) int {
	if !pool.Addr().Is4() || pool.Bits() > bits {
		return 0
	}
	return 1 << (bits - pool.Bits())
}

func subnetAt(pool netip.Prefix, bits, i int) netip.Prefix {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], addrToUint32(pool.Addr())+uint32(i)<<(32-bits))
	return netip.PrefixFrom(netip.AddrFrom4(b), bits)
}

// prefixSet is a sorted list of disjoint prefixes.
type prefixSet []netip.Prefix

// newPrefixSet sorts its argument.
func newPrefixSet(all []netip.Prefix) (set prefixSet) {
	slices.SortFunc(all, netip.Prefix.Compare)
	for _, p := range all {
		if len(set) == 0 || !set[len(set)-1].Overlaps(p) {
			set = append(set, p)
		}
	}
	return set
}

func (set prefixSet) overlaps(p netip.Prefix) bool {
	i, _ := slices.BinarySearchFunc(set, p, netip.Prefix.Compare)
	return i > 0 && set[i-1].Overlaps(p) || i < len(set) && set[i].Overlaps(p)
}
