package dispatcher

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// meshService has the running replicas of one service. Each replica is reached by the ports, networks and aliases that
// it was started with, so during an update the service has those of several specs.
type meshService struct {
	obj      *cluster.Service
	replicas map[string]*replica // by task id
	groups   []*replicaGroup
	kept     []publishedPort // the service's entries in portClaims.kept
	// serving counts the replicas that are neither stopping nor suspect. If there are none, lastResort is set and
	// suspect replicas get new connections: the containers of a silent daemon may still work.
	serving    int
	lastResort bool

	replaces map[string]string // id of the old task by id of the replacement that is being prepared
	early    map[string]bool   // ids of the tasks that are drained early
}

// replicaGroup counts the replicas that were started with the same endpoints.
type replicaGroup struct {
	endpoints protocol.Endpoints
	replicas  int
}

// replica is a running task with an address. A replica that is stopping gets no new connections, but keeps those it
// has until it ends, so that requests complete.
type replica struct {
	backend           protocol.Backend // without Draining and Own
	group             *replicaGroup
	stopping, suspect bool
}

// stopping reports whether a task is about to be stopped, by the leader or by its agent.
func stopping(t *cluster.Task) bool { return !t.Wanted() || protocol.Unhealthy(t.Status) }

// readTask adds, changes or removes the replica of a task.
func (s *meshService) readTask(id string, snap *cluster.Snapshot, suspects map[string]bool) {
	if old := s.replicas[id]; old != nil {
		s.count(old, -1)
		delete(s.replicas, id)
	}
	t := snap.Task(id)
	s.readReplacement(id, t)
	if t == nil || t.Status.State != swarm.TaskStateRunning {
		return
	}
	n := snap.Node(t.NodeID)
	if n == nil || n.Status.State == swarm.NodeStateDown || n.NoDataPlane {
		return
	}
	b := protocol.Backend{TaskID: t.ID, NodeID: t.NodeID}
	_, b.IPv6 = protocol.CutIPv6(t.Status.Message)
	if b.Addr, b.Networks = taskAddresses(t); len(b.Networks) > 0 {
		b.Names = taskNames(t) // the ingress network has no names
	} else if b.Addr == "" {
		return
	}
	s.replicas[id] = &replica{
		backend:  b,
		group:    s.groupOf(taskEndpoints(t, s.obj)),
		stopping: stopping(t),
		suspect:  suspects[n.ID] && n.Status.State == swarm.NodeStateReady,
	}
	s.count(s.replicas[id], 1)
}

func (s *meshService) count(r *replica, by int) {
	r.group.replicas += by
	if !r.stopping && !r.suspect {
		s.serving += by
	}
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
			if key := publishedPortOf(p); claims.specs[key] == 0 && claims.kept[key] == "" {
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
func (s *meshService) addChanges(u *meshUpdate, all protocol.Endpoints, changed []string) {
	id := s.obj.ID
	if len(all.Ports)+len(all.Networks) == 0 {
		u.setService(id, nil)
		return
	}
	changed = append(changed, s.chooseEarly()...)
	if lastResort := s.serving == 0; lastResort != s.lastResort {
		s.lastResort = lastResort
		changed = slices.AppendSeq(changed, maps.Keys(s.replicas))
	}
	slices.Sort(changed)
	changed = slices.Compact(changed)
	entry := &protocol.MeshService{ServiceID: id, Name: s.obj.Spec.Name, Ports: all.Ports}
	for _, n := range all.Networks {
		n.VIP = virtualIP(s.obj, n.NetworkID)
		entry.Networks = append(entry.Networks, n)
	}
	if old := u.from.Service(id); old != nil && sameEndpoints(old, entry) {
		for _, taskID := range changed {
			u.setBackend(old, taskID, s.backend(taskID, &all))
		}
		return
	}
	for _, taskID := range slices.Sorted(maps.Keys(s.replicas)) {
		entry.Backends = append(entry.Backends, *s.backend(taskID, &all))
	}
	u.setService(id, entry)
}

// backend returns the entry of a replica in a service with the given endpoints, or nil if the task is no replica.
func (s *meshService) backend(taskID string, all *protocol.Endpoints) *protocol.Backend {
	r := s.replicas[taskID]
	if r == nil {
		return nil
	}
	b := r.backend
	b.Draining = r.stopping || s.early[taskID] || r.suspect && !s.lastResort
	if !r.group.endpoints.Equal(all) {
		b.Own = &r.group.endpoints
	}
	return &b
}

func (s *meshService) releasePorts(claims portClaims) {
	for _, key := range s.kept {
		delete(claims.kept, key)
	}
	s.kept = nil
}

// portClaims decides whether old replicas keep a published port that their service has given up. They keep the port
// until a spec asks for it. That includes host mode: no container can bind a port that the mesh holds.
type portClaims struct {
	specs map[publishedPort]int    // how many specs have the port
	kept  map[publishedPort]string // id of the service whose old replicas keep the port
}

func (c portClaims) count(s *cluster.Service, by int) {
	for _, p := range s.Endpoint.Ports {
		key := publishedPortOf(p)
		if c.specs[key] += by; c.specs[key] == 0 {
			delete(c.specs, key)
		}
	}
}

type publishedPort struct {
	protocol swarm.PortConfigProtocol
	number   uint32
}

func publishedPortOf(p swarm.PortConfig) publishedPort {
	return publishedPort{cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP), p.PublishedPort}
}
