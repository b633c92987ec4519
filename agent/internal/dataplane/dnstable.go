package dataplane

import (
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// NameTable converts the leader's routing table to the DNS records for service discovery on this node's overlay
// networks. clients are the node's containers, by the address from which they send queries. A backend is a replica in
// the routing table. A member is a service that is part of a replicated store, such as etcd.
func NameTable(node *cluster.Node, networks []*cluster.Network, services []protocol.MeshService,
	clients map[netip.Addr]names.Client,
) names.Table {
	t := names.Table{Clients: encryptedFirst(clients, networks)}
	index := map[string]int{} // into t.Networks, by network id
	for _, n := range networks {
		own, err := netip.ParsePrefix(node.Attachments[n.ID])
		if err != nil || n.Spec.Ingress {
			continue
		}
		index[n.ID] = len(t.Networks)
		t.Networks = append(t.Networks, names.Network{
			ID:       n.ID,
			Name:     n.Spec.Name,
			Subnet:   own.Masked(),
			Subnet6:  dualstack.Of(&n.Network).V6,
			Listen:   own.Addr(),
			Internal: n.Spec.Internal,
		})
	}
	for _, s := range services {
		for rank, n := range s.Networks {
			i, ok := index[n.NetworkID]
			if !ok {
				continue
			}
			service := names.Service{Name: s.Name, Aliases: n.Aliases}
			service.VIP, _ = netip.ParseAddr(n.VIP) // invalid in endpoint mode dnsrr
			if n.Member != (protocol.StoreMember{}) {
				addr, _ := netip.ParseAddr(n.Member.Addr) // invalid if it changes with each task
				service.Member = names.Member{Addr: addr, Repository: n.Member.Repository, Store: n.Member.Store}
			}
			service.Tasks = slices.Grow(service.Tasks, len(s.Backends))
			for _, b := range s.Backends {
				hasRecords := !b.Draining || b.Listed // a starting replica is Draining, but may be listed in tasks.NAME
				if addr := addrOn(b, n.NetworkID); addr.IsValid() && hasRecords {
					service.Tasks = append(service.Tasks, names.Task{
						Names: b.Names, Addr: addr, Lacks: missingAliases(&b, n),
						IPv6:       b.IPv6.Has(protocol.IPv6Networks),
						OnlyListed: b.Draining && !b.Inside,
					})
				} else if !b.Draining {
					service.PartialRank = rank + 1
				}
			}
			t.Networks[i].Services = append(t.Networks[i].Services, service)
		}
	}
	return t
}

// deferMovingServices returns next, but with the old entry of each service that is changing its networks. The DNS name
// of such a service resolves on the network with the most replicas, so the kernel needs the routes to a new replica
// before DNS changes. held reports whether any old entry was kept.
func deferMovingServices(old, next []protocol.MeshService) (services []protocol.MeshService, held bool) {
	services, before := next, protocol.Mesh{Services: old}
	for i, s := range next {
		lacksNetwork := func(b protocol.Backend) bool { return len(b.Networks) < len(s.Networks) }
		if len(s.Networks) < 2 || !slices.ContainsFunc(s.Backends, lacksNetwork) {
			continue
		}
		if entry := before.Service(s.ServiceID); entry != nil {
			if !held {
				services, held = slices.Clone(next), true
			}
			services[i] = *entry
		}
	}
	return services, held
}

// encryptedFirst returns the clients with their encrypted networks sorted first. A DNS name that exists on both an
// encrypted and an unencrypted network then resolves to its address on the encrypted network.
func encryptedFirst(clients map[netip.Addr]names.Client, networks []*cluster.Network) map[netip.Addr]names.Client {
	rank := map[string]int{}
	for _, n := range networks {
		if n.Encrypted() {
			rank[n.ID] = -1
		}
	}
	if len(rank) == 0 {
		return clients
	}
	sorted := make(map[netip.Addr]names.Client, len(clients))
	for addr, c := range clients {
		c.Networks = slices.Clone(c.Networks)
		slices.SortStableFunc(c.Networks, func(a, b string) int { return rank[a] - rank[b] })
		sorted[addr] = c
	}
	return sorted
}

// missingAliases returns the aliases of a service on a network that a replica was not started with.
func missingAliases(b *protocol.Backend, n protocol.MeshNetwork) (aliases []string) {
	for _, alias := range n.Aliases {
		if !b.HasAlias(n.NetworkID, alias) {
			aliases = append(aliases, alias)
		}
	}
	return aliases
}

// addrOn returns the replica's address on a network, or an invalid address if the replica is not on that network.
func addrOn(b protocol.Backend, networkID string) netip.Addr {
	i := slices.IndexFunc(b.Networks, func(a protocol.BackendAddr) bool { return a.NetworkID == networkID })
	if i < 0 {
		return netip.Addr{}
	}
	addr, _ := netip.ParseAddr(b.Networks[i].Addr)
	return addr
}

// ServiceNames returns the names and aliases of the services on a network.
func (s *Syncer) ServiceNames(networkID string) (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table == nil {
		return nil
	}
	for _, service := range s.table.Services {
		if len(service.Backends) == 1 && service.Backends[0].TaskID == service.ServiceID {
			continue // an attached container, which has only its own address
		}
		for _, n := range service.Networks {
			if n.NetworkID == networkID {
				all = append(all, service.Name)
				all = append(all, n.Aliases...)
			}
		}
	}
	return all
}
