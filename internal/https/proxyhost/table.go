package proxyhost

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

// This file builds the reverse proxy's table from the routes, certificates and rules that the leader sends.

// versions count the changes of a table's parts. A part with 0 is not known yet. The access rules arrive in one
// message with the certificates ([protocol.Sites]), and share their count.
type versions struct{ routes, certificates uint64 }

// table is what the proxies are to have. Its lists are replaced, never modified.
type table struct {
	proxy.Table
	versions
}

func (t *table) known() bool { return t.routes > 0 && t.certificates > 0 }
func (t *table) empty() bool { return len(t.Routes)+len(t.Sites) == 0 }

// assume takes the parts that are not known yet from the table of a running proxy.
func (t *table) assume(running proxy.Table) {
	if t.routes == 0 {
		t.Routes, t.DownAfter, t.routes = running.Routes, running.DownAfter, 1
	}
	if t.certificates == 0 {
		t.Sites, t.Rules, t.Trusted, t.certificates = running.Sites, running.Rules, running.Trusted, 1
	}
}

func (t *table) setRoutes(routes []proxy.Route) {
	if t.routes == 0 || !reflect.DeepEqual(routes, t.Routes) {
		t.Routes = routes
		t.routes++
	}
}

func (t *table) updateCertificates(update *protocol.Sites) {
	if !update.Complete && update.Changes() == 0 && slices.Equal(update.Trusted, t.Trusted) {
		return
	}
	byName := map[string]proxy.Site{}
	if !update.Complete {
		for _, s := range t.Sites {
			byName[s.Name] = s
		}
	}
	for _, s := range update.Put {
		byName[s.Name] = proxy.Site{Name: s.Name, Chain: s.Chain, Key: s.Key, Thumbprint: s.Thumbprint}
	}
	for _, name := range update.Remove {
		delete(byName, name)
	}
	t.Sites = slices.SortedFunc(maps.Values(byName), func(a, b proxy.Site) int { return cmp.Compare(a.Name, b.Name) })
	t.Rules = slices.DeleteFunc(slices.Clone(t.Rules), func(old proxy.Rules) bool {
		return update.Complete || slices.Contains(update.RemoveRules, old.ServiceID) ||
			slices.ContainsFunc(update.PutRules, func(r proxy.Rules) bool { return r.ServiceID == old.ServiceID })
	})
	t.Rules, t.Trusted = append(t.Rules, update.PutRules...), update.Trusted
	t.certificates++
}

// forProxies returns the table in which each domain with an access restriction has a restricted route. The routes may
// be older than the rules, such as those from the disk, and the proxy may be of a version that ignores rules.
func (t *table) forProxies() *proxy.Table {
	sent := t.Table
	sent.Routes = slices.Clone(t.Routes)
	for _, rules := range t.Rules {
		if !rules.Guards() {
			continue
		}
		for _, d := range rules.Domains {
			i := slices.IndexFunc(sent.Routes, func(r proxy.Route) bool { return r.Name == d.Name && r.Path == d.Path })
			if i < 0 { // or a shorter path would get its requests
				i, sent.Routes = len(sent.Routes), append(sent.Routes, proxy.Route{
					Name: d.Name, Path: d.Path, ServiceID: rules.ServiceID,
				})
			}
			restrict(&sent.Routes[i])
		}
	}
	return &sent
}

// restrict moves a route's replicas to a field that only proxies with basic auth and IP allowlists know. An older proxy
// then finds no replica, and so fails closed.
func restrict(r *proxy.Route) {
	if !r.Restricted {
		r.Restricted, r.Behind, r.Replicas = true, r.Replicas, nil
	}
}

// routesOf returns the routes of all domains. unreachable has the ids of the nodes that are taken for dead.
func routesOf(services []protocol.MeshService, unreachable map[string]bool) (routes []proxy.Route) {
	for i := range services {
		s := &services[i]
		for at, d := range s.Domains {
			r := proxy.Route{
				Name: d.Name, Path: d.Path, ServiceID: s.ServiceID, BySource: s.BySource, Handover: s.Handover,
				ComparesVersions: s.ComparesVersions,
			}
			for _, b := range s.Backends {
				port := b.DomainPort(d)
				if s.Guarded && at < len(b.GuardedPorts) {
					port = b.GuardedPorts[at]
				}
				if addr, err := netip.ParseAddr(b.Addr); err == nil && port != 0 {
					r.Replicas = append(r.Replicas, proxy.Replica{
						TaskID: b.TaskID, Addr: netip.AddrPortFrom(addr, port), Slot: b.Slot,
						Draining: b.Draining, Unreachable: unreachable[b.NodeID], OnTrial: b.OnTrial,
					})
				}
			}
			if s.Guarded {
				restrict(&r)
			}
			routes = append(routes, r)
		}
	}
	return routes
}

// publishedPorts returns the names of the services that publish TCP ports, by port.
func publishedPorts(services []protocol.MeshService) map[uint16]string {
	names := map[uint16]string{}
	for i := range services {
		for _, p := range services[i].Ports {
			if cluster.Transport(p) == swarm.PortConfigProtocolTCP {
				names[uint16(p.PublishedPort)] = services[i].Name
			}
		}
	}
	return names
}
