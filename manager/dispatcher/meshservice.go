package dispatcher

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// meshService has the running replicas of one service, and computes the service's entry in the routing table (the
// mesh). Each replica is reached by the endpoints (ports, networks and aliases) that it was started with, so during an
// update the service has those of several specs.
type meshService struct {
	obj      *cluster.Service
	bySource bool   // sticky sessions: the client IP chooses the replica
	alias    string // an additional DNS name, from the label miniswarm.alias
	// store has the services with which it forms a replicated store, such as etcd1 to etcd3 (memberaddress.go).
	store    []string
	domains  serviceDomains
	replicas map[string]*replica // by task id
	rejected []uint64            // the service's RejectedVersions when the replicas were read
	groups   []*replicaGroup
	kept     []publishedPort // ports that only its old replicas still publish; see portClaims
	// serving counts the replicas that are not starting, stopping or suspect (as on an unreachable node). If there are
	// none, noneServing is set and suspect replicas get new connections: the containers of an unreachable daemon may
	// still work.
	serving     int
	noneServing bool

	replaces map[string]string // id of the old task by id of the replacement that is being prepared
	early    map[string]bool   // ids of the tasks that are drained early; see earlydrain.go
}

// replicaGroup counts the replicas that were started with the same endpoints.
type replicaGroup struct {
	endpoints protocol.Endpoints
	replicas  int
}

func (s *meshService) groupOf(e protocol.Endpoints) *replicaGroup {
	for _, g := range s.groups {
		if g.endpoints.Equal(&e) {
			return g
		}
	}
	g := &replicaGroup{endpoints: e}
	s.groups = append(s.groups, g)
	return g
}

// endpoints returns the endpoints of the spec, followed by those that only replicas have.
func (s *meshService) endpoints(snap *cluster.Snapshot, claims portClaims) protocol.Endpoints {
	s.groups = slices.DeleteFunc(s.groups, func(g *replicaGroup) bool { return g.replicas == 0 })
	s.releasePorts(claims)
	all := serviceEndpoints(snap, s.obj)
	for _, g := range s.groups {
		for _, p := range g.endpoints.Ports {
			key := publishedPortOf(p)
			free := claims.specs[key] == 0 && cmp.Or(claims.kept[key], s.obj.ID) == s.obj.ID
			overlaps := func(have swarm.PortConfig) bool { return cluster.PortsOverlap(have, p) }
			if free && !slices.ContainsFunc(all.Ports, overlaps) && !narrowsAddresses(s.obj.Endpoint.Ports, p) {
				claims.kept[key] = s.obj.ID
				s.kept = append(s.kept, key)
				all.Ports = append(all.Ports, p)
			}
		}
		for _, n := range g.endpoints.Networks {
			all.Networks = withNetwork(all.Networks, n)
		}
	}
	return all
}

// withNetwork adds a network to a list, or its aliases if the list has the network.
func withNetwork(list []protocol.MeshNetwork, n protocol.MeshNetwork) []protocol.MeshNetwork {
	i := slices.IndexFunc(list, func(have protocol.MeshNetwork) bool { return have.NetworkID == n.NetworkID })
	if i < 0 {
		return append(list, n)
	}
	for _, alias := range n.Aliases {
		if !slices.Contains(list[i].Aliases, alias) {
			list[i].Aliases = append(slices.Clip(list[i].Aliases), alias) // the array belongs to a stored object
		}
	}
	return list
}

// addChanges adds the changed tasks to an update, or the whole service if its endpoints have changed.
func (s *meshService) addChanges(u *meshUpdate, snap *cluster.Snapshot, all protocol.Endpoints, changed []string) {
	id := s.obj.ID
	if s.domains.obj != s.obj {
		if s.domains = domainsOf(s.obj); len(s.domains.list) > 0 { // the spec decides which replicas keep their own ports
			changed = slices.AppendSeq(changed, maps.Keys(s.replicas))
		}
	}
	if len(all.Ports)+len(all.Networks)+len(s.domains.list) == 0 {
		u.setService(id, nil)
		return
	}
	changed = append(changed, s.chooseEarly()...)
	if noneServing := s.serving == 0; noneServing != s.noneServing {
		s.noneServing = noneServing
		changed = slices.AppendSeq(changed, maps.Keys(s.replicas))
	}
	slices.Sort(changed)
	changed = slices.Compact(changed)
	for _, taskID := range changed {
		if r := s.replicas[taskID]; r != nil && r.starting && s.noneServing {
			r.founding = true
		}
	}
	entry := &protocol.MeshService{ServiceID: id, Name: s.obj.Spec.Name, Ports: all.Ports, BySource: s.bySource}
	s.domains.addDomains(entry)
	s.addHandover(entry, snap)
	for _, n := range withAlias(all.Networks, s.alias) {
		n.VIP = virtualIP(s.obj, n.NetworkID)
		entry.Networks = append(entry.Networks, n)
	}
	if len(s.store) > 0 {
		addMemberAddresses(entry, snap, s.obj, s.store)
	}
	if old := u.from.Service(id); old != nil && sameEndpoints(old, entry) {
		for _, taskID := range changed {
			u.setBackend(old, taskID, s.backend(taskID, &all))
		}
		return
	}
	for _, taskID := range slices.Sorted(maps.Keys(s.replicas)) {
		if b := s.backend(taskID, &all); b != nil {
			entry.Backends = append(entry.Backends, *b)
		}
	}
	u.setService(id, entry)
}
