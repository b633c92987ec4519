package names

import (
	"net/netip"
	"slices"
)

// The programs of a replicated store identify each other by address. They see a member connect from its own address,
// so its name must resolve to that one, or they count the member twice. Other clients keep the virtual IP, which never
// changes, and refuses connections at once while the member is down.

// Member describes a service that is a member of a replicated store.
type Member struct {
	// Addr replaces the virtual IP for clients whose image is from Repository, also while the member is down.
	Addr       netip.Addr
	Repository string
}

// addMembers indexes the members by their virtual IPs. It needs the zone's reverse names.
func (z *zone) addMembers(services []Service) {
	z.members = map[netip.Addr]Member{}
	for _, s := range services {
		givenAway := len(s.Tasks) == 0 && z.reverse[s.Member.Addr] != ""
		if !s.Member.Addr.IsValid() || !s.VIP.IsValid() || givenAway {
			continue
		}
		z.members[s.VIP] = s.Member
		if vip := z.subnets.To6(s.VIP); vip.IsValid() {
			z.members[vip] = Member{z.subnets.To6(s.Member.Addr), s.Member.Repository}
		}
	}
}

// seenBy returns the addresses of a name for one client.
func (z *zone) seenBy(c Client, addrs []netip.Addr) []netip.Addr {
	for i, addr := range addrs {
		if m, ok := z.members[addr]; ok && m.Repository == c.Repository {
			addrs = slices.Clone(addrs) // the array belongs to the zone
			addrs[i] = m.Addr
		}
	}
	return addrs
}
