// Package portfilter finds out how the administrator's iptables rules, usually in DOCKER-USER, restrict published
// ports, and where they leave a port open by mistake. It does no I/O.
//
// Unlike package firewallcheck, it interprets the rules, because no test packet can show that a port is closed to
// every client, and rules with ipsets cannot be copied into a test namespace.
package portfilter

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// A stranger is a client whose address is not among the sources that the rules name.

// Host describes a node.
type Host struct {
	IPv4, IPv6 Rules
	// Interfaces are those on which other machines arrive.
	Interfaces []Interface
	// DefaultBridge is the IPv4 address of docker0, if there is one.
	DefaultBridge netip.Addr
}

// Interface is a network interface with its addresses.
type Interface struct {
	Name  string
	Addrs []netip.Addr
}

// Port is a published port in one address family.
type Port struct {
	plan.PortKey
	Paths []Path
	// Unmarked is set if the mesh has no rules for the port: in host mode, or for IPv6 with a small MTU. A proxy is then
	// an ordinary server, to which DOCKER-USER does not apply.
	Unmarked bool
}

// Path leads to a replica.
type Path struct {
	// To is the destination after NAT.
	To netip.AddrPort
	// Out is the output interface.
	Out string
}

// Check returns the findings for the published ports of IPv4 and IPv6. Unrestricted ports have none.
func (h Host) Check(four, six []Port) []Finding {
	affected := map[group][]uint16{}
	for _, port := range four {
		for _, g := range h.checkPort(port, six) {
			affected[g] = append(affected[g], port.Port)
		}
	}
	return findings(affected)
}

func (h Host) checkPort(port Port, six []Port) (found []group) {
	report := func(k Kind) { found = append(found, group{kind: k, protocol: port.Protocol}) }
	reportOpen := func(k Kind, rules Rules, packets []packet) {
		found = append(found, group{k, packets[0].in, port.Protocol, rules.closingTable(packets)})
	}
	dropsStrangers := map[string]tristate{} // by interface
	strictest, dropsEveryone := no, yes
	for _, in := range h.Interfaces {
		packets := port.packets(in, netip.Addr.Is4)
		if len(packets) == 0 {
			continue
		}
		dropsStrangers[in.Name] = h.IPv4.dropsAll(packets, no)
		strictest = max(strictest, dropsStrangers[in.Name])
		dropsEveryone = min(dropsEveryone, h.IPv4.dropsAll(packets, maybe))
		if slices.ContainsFunc(packets, h.missed) {
			reportOpen(Missed, h.IPv4, packets)
		}
	}
	switch {
	case strictest == no:
		return found
	case strictest == maybe:
		report(Uncertain)
	case dropsEveryone == yes:
		report(Closed)
	default:
		report(Restricted)
	}
	for _, in := range h.Interfaces {
		intended := dropsStrangers[in.Name]
		if !slices.ContainsFunc(in.Addrs, netip.Addr.Is4) {
			intended = strictest // as for a tunnel that brings IPv6 to the machine
		}
		if packets := packets6(port.PortKey, six, in); intended == yes && h.IPv6.dropsAll(packets, no) != yes {
			reportOpen(OpenOverIPv6, h.IPv6, packets)
		}
	}
	return found
}

// missed reports whether a stranger's packet passes, although DOCKER-USER would drop it on its way to the default
// bridge.
func (h Host) missed(p packet) bool {
	// With the bridge's own address, rules for one particular container do not count.
	standalone := p
	standalone.Path, standalone.mark = Path{netip.AddrPortFrom(h.DefaultBridge, p.To.Port()), "docker0"}, 0
	return h.IPv4.evaluate(dockerUser, standalone, nil) == dropped && h.IPv4.drops(p) == no
}

// closingTable returns the table in which a new rule would stop the packets: filter if they reach DOCKER-USER, or raw.
func (r Rules) closingTable(packets []packet) string {
	closed := Rules{}
	maps.Copy(closed, r)
	closed[dockerUser] = []rule{{target: "DROP"}}
	if closed.dropsAll(packets, no) == yes {
		return "filter"
	}
	return "raw"
}

func (r Rules) dropsAll(packets []packet, listed tristate) tristate {
	all := yes
	for _, p := range packets {
		p.listed = listed
		all = min(all, r.drops(p))
	}
	return all
}

// packets returns a stranger's packet for each address of the interface that has the port, and for each path.
func (p Port) packets(in Interface, family func(netip.Addr) bool) (all []packet) {
	onAllAddresses := !p.Addr.IsValid() || p.Addr.IsUnspecified()
	for _, a := range in.Addrs {
		if listens := onAllAddresses || p.Addr == a; !listens || !family(a) {
			continue
		}
		published, paths, mark := netip.AddrPortFrom(a, p.Port), p.Paths, plan.MarkEntry
		if proxied := a.Is6() && (len(paths) == 0 || a.IsLinkLocalUnicast()); proxied {
			paths, mark = []Path{{To: published}}, plan.MarkProxied
		}
		if p.Unmarked {
			mark = 0
		}
		for _, path := range paths {
			all = append(all, packet{protocol: p.Protocol, in: in.Name, mark: mark, published: published, Path: path})
		}
	}
	return all
}

// packets6 returns the packets to the IPv6 ports that have the number and protocol of an IPv4 port.
func packets6(four plan.PortKey, six []Port, in Interface) (all []packet) {
	for _, p := range six {
		if p.Protocol == four.Protocol && p.Port == four.Port {
			all = append(all, p.packets(in, netip.Addr.Is6)...)
		}
	}
	return all
}
