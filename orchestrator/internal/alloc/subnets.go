package alloc

import (
	"encoding/binary"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// fallbackPools are used if the nodes' own routes leave no room in the cluster's pools. Engines and clouds rarely use
// these addresses.
var fallbackPools = []netip.Prefix{netip.MustParsePrefix("172.24.0.0/14"), netip.MustParsePrefix("198.18.0.0/15")}

const (
	// ingressBits is the size of a new ingress network. Every node has an address there, and so has every task with a
	// published port. The host part of a node's address must fit in a conntrack zone, which has 16 bits.
	ingressBits = 16
	// siteBits is the usual size of the network around a machine. A machine in a VPC has a route for its own subnet
	// only, and reaches the VPC's other subnets by its default route.
	siteBits = 16
)

// defaultPool is the range of the subnets unless the cluster was created with other ranges.
var defaultPool = []netip.Prefix{netip.MustParsePrefix(settings.AddressPool.Default)}

var defaultSubnetBits = int(settings.SubnetSize.Int(nil))

// Subnets knows the subnets in use, and cuts new ones from the cluster's address pools.
type Subnets struct {
	Owners       map[netip.Prefix]string // ids of networks
	addressPools []netip.Prefix
	subnetBits   int
	// lastSubnet is the subnet that was allocated last. It belongs to the network with the highest VXLAN id among those
	// whose user chose no subnet. The search for a free subnet begins after it, so that a freed subnet is not used
	// again at once: nodes may still be removing the network that had it.
	lastSubnet    netip.Prefix
	lastSubnetVNI uint32
}

// SetCluster reads the address pools and the size of subnets from the cluster object, which may be nil.
func (p *Subnets) SetCluster(c *cluster.Cluster) {
	p.addressPools, p.subnetBits = defaultPool, defaultSubnetBits
	if c == nil {
		return
	}
	var pools []netip.Prefix
	for _, s := range c.DefaultAddrPool {
		if prefix, err := netip.ParsePrefix(s); err == nil {
			pools = append(pools, prefix.Masked())
		}
	}
	if len(pools) > 0 {
		p.addressPools = pools
	}
	if c.SubnetSize != 0 {
		p.subnetBits = int(c.SubnetSize)
	}
}

// Reserve marks the subnets of a network as used (hold) or free.
func (p *Subnets) Reserve(n *cluster.Network, hold bool) {
	if hold && n.VNI != 0 {
		p.noteSubnet(n)
	}
	if n.IPAMOptions == nil {
		return
	}
	for _, c := range n.IPAMOptions.Configs {
		prefix, err := netip.ParsePrefix(c.Subnet)
		if err != nil {
			continue
		}
		prefix = prefix.Masked()
		if hold {
			p.Owners[prefix] = n.ID
		} else if p.Owners[prefix] == n.ID {
			delete(p.Owners, prefix)
		}
	}
}

// noteSubnet remembers the subnet of a network whose user chose none, see lastSubnet.
func (p *Subnets) noteSubnet(n *cluster.Network) {
	requested := n.Spec.IPAMOptions
	chosen := requested != nil &&
		slices.ContainsFunc(requested.Configs, func(c swarm.IPAMConfig) bool { return c.Subnet != "" && !IsIPv6(c) })
	if n.VXLANID() < p.lastSubnetVNI || n.IPAMOptions == nil || chosen {
		return
	}
	switch s, err := netip.ParsePrefix(n.IPAMOptions.Configs[0].Subnet); {
	case err != nil:
	case s.Bits() == p.subnetBits:
		p.lastSubnet, p.lastSubnetVNI = s.Masked(), n.VXLANID()
	case !p.lastSubnet.IsValid():
		// This is a large ingress network. Other networks get the subnets that they have in Swarm, where ingress has
		// the first one.
		p.lastSubnet = netip.PrefixFrom(p.addressPools[0].Addr(), p.subnetBits)
	}
}

// IsIPv6 reports whether a subnet is an IPv6 one.
func IsIPv6(c swarm.IPAMConfig) bool { return strings.Contains(c.Subnet, ":") }

// Free returns a subnet that overlaps neither with another network nor with what the nodes use themselves.
func (p *Subnets) Free(ingress bool, nodes iter.Seq[*cluster.Node]) (netip.Prefix, bool) {
	networks := slices.Collect(maps.Keys(p.Owners))
	if _, ok := p.nextSubnet(p.addressPools, newPrefixSet(networks)); !ok {
		return netip.Prefix{}, false // the cluster's own networks have filled the pools
	}
	used, sites := slices.Clone(networks), slices.Clone(networks)
	for n := range nodes {
		for _, r := range hostrange.Of(n) {
			used, sites = append(used, r.Prefix), append(sites, hostrange.Widen(r.Prefix, siteBits))
		}
	}
	for _, pools := range [][]netip.Prefix{p.addressPools, fallbackPools} {
		for _, avoid := range [][]netip.Prefix{sites, used} {
			taken := newPrefixSet(avoid)
			if ingress {
				if s, ok := p.largeSubnet(pools, taken); ok {
					return s, true
				}
			}
			if s, ok := p.nextSubnet(pools, taken); ok {
				return s, true
			}
		}
	}
	return netip.Prefix{}, false
}

// nextSubnet returns a free subnet of the default size: the first one after lastSubnet, or else the first.
func (p *Subnets) nextSubnet(pools []netip.Prefix, taken prefixSet) (found netip.Prefix, ok bool) {
	behind := !slices.ContainsFunc(pools, p.lastSubnet.Overlaps)
	for _, pool := range pools {
		for i := range countSubnets(pool, p.subnetBits) {
			s := subnetAt(pool, p.subnetBits, i)
			isCandidate := behind || !ok // up to lastSubnet, only the first free subnet matters
			if isCandidate && !taken.overlaps(s) {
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
func (p *Subnets) largeSubnet(pools []netip.Prefix, taken prefixSet) (netip.Prefix, bool) {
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
	if i > 0 && set[i-1].Overlaps(p) {
		return true
	}
	return i < len(set) && set[i].Overlaps(p)
}
