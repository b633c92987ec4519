package names

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// Table has everything that the server knows. It must not be changed after [Server.Set].
type Table struct {
	// Networks are the overlay networks of the node, without ingress, which has no DNS records.
	Networks []Network
	// Clients are the node's containers, by each of their addresses on overlay networks.
	Clients map[netip.Addr]Client
}

// Network is one overlay network with its names.
type Network struct {
	ID, Name string
	Subnet   netip.Prefix
	// Subnet6 is invalid for a network without IPv6. All addresses in a Table are those in Subnet.
	Subnet6 netip.Prefix
	// Listen is the node's own address, to which the network's containers send queries.
	Listen netip.Addr
	// Internal networks have no connection to the outside. Queries are not forwarded either.
	Internal bool
	Services []Service
}

// Service is a service on a network.
type Service struct {
	Name    string
	Aliases []string
	// VIP is the service's virtual IP. It is invalid in endpoint mode dnsrr; the name then has the addresses of
	// the tasks.
	VIP   netip.Addr
	Tasks []Task
	// PartialRank is 0 if all replicas are on this network. Otherwise it is the network's position in the service's
	// list of networks, from 1. Networks that the service is leaving come last.
	PartialRank int
	// Member is zero unless the service is a member of a replicated store.
	Member Member
}

// Task is one replica that may get connections.
type Task struct {
	// Names are the names of this task. The first one is the result of reverse lookups.
	Names []string
	Addr  netip.Addr
	// Lacks has the aliases of the service that this task was not started with.
	Lacks []string
	// IPv6 is set if the task also has its address in Subnet6.
	IPv6 bool
	// OnlyListed is set if the task is in tasks.NAME and has its own names, but the service's name does not lead to it.
	OnlyListed bool
}

// Client is a container that sends queries.
type Client struct {
	// Networks are the ids of its overlay networks. If a name exists on several, the first one counts.
	Networks []string
	// Upstreams are the DNS servers for all other names. If there are none, the node's own are used.
	Upstreams []netip.Addr
	// Confined is set if all networks of the container are internal. Its queries are not forwarded.
	Confined bool
	// Stack is the stack of the container's service, if it has one. Its services come first, on whichever network.
	Stack string
	// Repository is the container's image without tag and digest. See [Member].
	Repository string
	// Service is the name of the container's service, if it has one.
	Service string
}

// index is a Table in a form for lookups.
type index struct {
	zones   map[string]*zone // by network id
	clients map[netip.Addr]Client
	listen  map[netip.Addr]string // network id
	// services is computed for the first client with a stack or several networks.
	services func() map[serviceName]*Service
}

// zone has the names of one network, in lower case.
type zone struct {
	suffix   string // "." and the network's name
	subnets  dualstack.Subnets
	internal bool
	// fill makes the maps for the first query, so that changes of routes do not wait for them.
	fill    func()
	hosts   map[string][]netip.Addr
	reverse map[netip.Addr]string
	members map[netip.Addr]Member // by virtual IP
	stores  map[string]string     // [Member.Store] by service name
}

func newIndex(t Table) *index {
	x := &index{zones: map[string]*zone{}, clients: t.Clients, listen: map[netip.Addr]string{}}
	for _, n := range t.Networks {
		z := &zone{suffix: "." + strings.ToLower(n.Name), internal: n.Internal}
		z.subnets = dualstack.Subnets{V4: n.Subnet, V6: n.Subnet6}
		z.fill = sync.OnceFunc(func() { z.addServices(n.Services) })
		x.zones[n.ID], x.listen[n.Listen] = z, n.ID
	}
	x.services = sync.OnceValue(func() map[serviceName]*Service { return servicesByName(t.Networks) })
	return x
}

func (z *zone) addServices(services []Service) {
	tasks, served := 0, map[string]bool{}
	for _, s := range services {
		tasks += len(s.Tasks)
		for name := range s.names() {
			served[name] = served[name] || len(s.Tasks) > 0
		}
	}
	z.hosts, z.reverse = make(map[string][]netip.Addr, 2*tasks), make(map[netip.Addr]string, tasks)
	for _, s := range services {
		z.addService(s, served)
	}
	z.addMembers(services)
	for name, addrs := range z.hosts {
		if len(addrs) > 1 {
			seen := make(map[netip.Addr]bool, len(addrs))
			z.hosts[name] = slices.DeleteFunc(addrs, func(a netip.Addr) (repeated bool) {
				repeated, seen[a] = seen[a], true
				return repeated
			})
		}
	}
}

// addService adds the names of a service. served has the names of the services that have tasks.
func (z *zone) addService(s Service, served map[string]bool) {
	var vips []netip.Addr
	if s.VIP.IsValid() {
		ipv6 := len(s.Tasks) == 0 || slices.ContainsFunc(s.Tasks, func(t Task) bool { return t.IPv6 })
		vips = z.appendAddrs(nil, s.VIP, ipv6)
	}
	for name, alias := range s.names() {
		if len(s.Tasks) == 0 && served[name] && name != s.Name {
			continue // such as a finished migration that shares its host name with the application
		}
		addrs, listed := make([]netip.Addr, 0, len(s.Tasks)), []netip.Addr(nil)
		for _, t := range s.Tasks {
			switch {
			case name != s.Name && slices.Contains(t.Lacks, alias):
			case t.OnlyListed:
				listed = z.appendAddrs(listed, t.Addr, t.IPv6)
			default:
				addrs = z.appendAddrs(addrs, t.Addr, t.IPv6)
			}
		}
		z.add("tasks."+name, append(addrs, listed...)...)
		if s.VIP.IsValid() {
			z.add(name, vips...)
		} else {
			z.add(name, addrs...)
		}
	}
	for _, vip := range vips {
		z.reverse[vip] = s.Name + z.suffix
	}
	for _, t := range s.Tasks {
		for _, addr := range z.appendAddrs(make([]netip.Addr, 0, 2), t.Addr, t.IPv6) {
			for i, name := range t.Names {
				z.add(name, addr)
				if i == 0 {
					z.reverse[addr] = name + z.suffix
				}
			}
		}
	}
}

// appendAddrs appends an IPv4 address and, if its holder and the network have IPv6, its IPv6 address.
func (z *zone) appendAddrs(list []netip.Addr, a netip.Addr, ipv6 bool) []netip.Addr {
	if six := z.subnets.To6(a); ipv6 && six.IsValid() {
		return append(list, a, six)
	}
	return append(list, a)
}

// add adds addresses to a name. Two services may have the same alias.
func (z *zone) add(name string, addrs ...netip.Addr) {
	name = strings.ToLower(name)
	z.hosts[name] = append(z.hosts[name], addrs...)
}

// client returns the client with an address. If the address is not a container of this node, the client gets the names
// of the network on which the query arrived, for example for this node itself. Clients from other networks get no
// names, and their queries are not forwarded.
func (x *index) client(from, listen netip.Addr) Client {
	if c, ok := x.clients[from]; ok {
		return c
	}
	id, ok := x.listen[listen]
	if !ok || !x.zones[id].subnets.V4.Contains(from) {
		return Client{Confined: true}
	}
	return Client{Networks: []string{id}, Confined: x.zones[id].internal}
}

// resolve returns the addresses that a client means by a name. See lookup.
func (x *index) resolve(c Client, name string) (addrs []netip.Addr, known bool) {
	name = x.preferOwnStack(c, name)
	return x.lookup(x.chooseNetwork(c, name), name)
}

// lookup returns the addresses of a name, which is in lower case and has no dot at the end. known is true for a name
// that exists but has no address.
func (x *index) lookup(c Client, name string) (addrs []netip.Addr, known bool) {
	for _, id := range c.Networks {
		z := x.zones[id]
		if z == nil {
			continue
		}
		z.fill()
		if addrs, known = z.hosts[name]; known {
			return z.seenBy(c, addrs), true
		}
		if short, ok := strings.CutSuffix(name, z.suffix); ok {
			if addrs, known = z.hosts[short]; known {
				return z.seenBy(c, addrs), true
			}
		}
	}
	return nil, false
}

// name returns the name of an address. ours reports whether the address is on one of the client's networks. Such
// queries are not forwarded.
func (x *index) name(c Client, a netip.Addr) (name string, ours bool) {
	for _, id := range c.Networks {
		if z := x.zones[id]; z != nil && (z.subnets.V4.Contains(a) || z.subnets.V6.Contains(a)) {
			z.fill()
			return z.reverse[a], true
		}
	}
	return "", false
}
