package dispatcher

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file supplies the addresses that DNS for replicated stores needs. A store here is a group of services, its
// members, such as etcd1, etcd2 and etcd3 (package members). Members identify each other by IP address, so for them a
// member's name resolves to its replica's address instead of its virtual IP.

// observeMembers marks the store members whose address an event may change, so that the next update of the routing
// table recomputes them.
func (m *meshTable) observeMembers(ev cluster.Event) {
	for _, o := range [2]cluster.Object{ev.Old, ev.New} {
		switch o := o.(type) {
		case *cluster.Task:
			if m.stores.Has(o.ServiceID) { // also a task that does not run has the address
				m.changedServices[o.ServiceID], m.urgent = true, true
			}
		case *cluster.Release:
			m.markMembers()
		}
	}
}

func (m *meshTable) markMembers() {
	for id := range m.stores {
		m.changedServices[id] = true
	}
}

// readStores recomputes the replicated stores if the spec of a possible member has changed.
func (m *meshTable) readStores(snap *cluster.Snapshot) {
	possible := func(s *cluster.Service) bool { return s != nil && members.Possible(&s.Spec) }
	for id := range m.changedServices {
		var before *cluster.Service
		if s := m.services[id]; s != nil {
			before = s.obj
		}
		if after := snap.Service(id); !sameSpecs(before, after) && (possible(before) || possible(after)) {
			m.markMembers()
			m.stores = members.Find(snap.Services())
			m.markMembers()
			return
		}
	}
}

// sameSpecs reports whether two states of a service have the same present and previous spec.
func sameSpecs(a, b *cluster.Service) bool {
	return a != nil && b != nil && a.SpecVersion == b.SpecVersion && a.PreviousSpecVersion == b.PreviousSpecVersion
}

// addMemberAddresses gives the entry of a store member the addresses by which its peers know it.
func addMemberAddresses(entry *protocol.MeshService, snap *cluster.Snapshot, svc *cluster.Service, store []string) {
	if members.Declared(&svc.Spec) == "" && !hasRelease(snap, svc.Spec.Labels[cluster.LabelStack]) {
		return
	}
	var addrs []protocol.BackendAddr
	if t := orchestrator.AddressKeeper(snap, svc); t != nil {
		_, addrs = taskAddresses(t)
	}
	for i, n := range entry.Networks {
		member := &entry.Networks[i].Member
		member.Store = store[0]
		for _, a := range addrs {
			if a.NetworkID == n.NetworkID {
				member.Addr, member.Repository = a.Addr, members.Repository(svc.Spec.TaskTemplate.ContainerSpec)
			}
		}
	}
}

// hasRelease reports whether 'miniswarm stack deploy' has deployed a stack. Other stacks keep Swarm's behavior.
func hasRelease(snap *cluster.Snapshot, stack string) bool {
	for r := range snap.Releases() {
		if r.Stack == stack {
			return true
		}
	}
	return false
}
