package names

import (
	"net/netip"
	"slices"
)

// This file implements DNS for replicated stores, such as Redis with Sentinel. Their members identify each other by
// address. They see a member connect from its own address, so its name must resolve to that address, or they count the
// member twice. Other clients keep the virtual IP, which never changes, and refuses connections at once while the
// member is down.

// Member describes a service that is a member of a replicated store.
type Member struct {
	// Addr replaces the virtual IP for clients whose image is from Repository, also while the member is down.
	Addr       netip.Addr
	Repository string
	// Store is the same for all members of a store. They get Addr too, whatever their images.
	Store string
}

// addMembers indexes the members by their virtual IPs. It needs the zone's reverse names.
func (z *zone) addMembers(services []Service) {
	z.members, z.stores = map[netip.Addr]Member{}, map[string]string{}
	for _, s := range services {
		if s.Member.Store != "" {
			z.stores[s.Name] = s.Member.Store
		}
		givenAway := len(s.Tasks) == 0 && z.reverse[s.Member.Addr] != ""
		if !s.Member.Addr.IsValid() || !s.VIP.IsValid() || givenAway {
			continue
		}
		z.members[s.VIP] = s.Member
		if vip := z.subnets.To6(s.VIP); vip.IsValid() {
			z.members[vip] = Member{z.subnets.To6(s.Member.Addr), s.Member.Repository, s.Member.Store}
		}
	}
}

// seenBy returns the addresses of a name for one client.
func (z *zone) seenBy(c Client, addrs []netip.Addr) []netip.Addr {
	for i, addr := range addrs {
		if m, ok := z.members[addr]; ok && z.isPeer(c, m) {
			addrs = slices.Clone(addrs) // the array belongs to the zone
			addrs[i] = m.Addr
		}
	}
	return addrs
}

// isPeer reports whether a client belongs to a member's store, or runs its image, as Redis Sentinel does.
func (z *zone) isPeer(c Client, m Member) bool {
	sameStore := m.Store != "" && m.Store == z.stores[c.Service]
	return sameStore || m.Repository == c.Repository
}
