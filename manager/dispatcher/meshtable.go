package dispatcher

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// meshTable computes the routing table of the whole cluster (protocol.Mesh), which lists the nodes as peers and the
// services with their replicas as backends. Store events only mark objects as changed. advance then turns all marked
// objects into one update. The dispatcher's mutex guards the table.
type meshTable struct {
	current *protocol.Mesh // complete; replaced, never modified
	// ackSeq is the number of the last update that nodes have to acknowledge.
	ackSeq    uint64
	services  map[string]*meshService // by id
	suspects  map[string]bool         // ids of the nodes that have missed heartbeats
	keptAlive map[string]bool         // ids of the nodes whose containers are known to run without a daemon
	stranded  strandedTasks
	ports     portClaims
	stores    members.Stores
	// keyRotation is the value of the cluster's label for new WireGuard keys.
	keyRotation string
	// optsOut is set if the cluster does not encrypt between public addresses, which never changes.
	optsOut bool

	changedNodes, changedServices map[string]bool   // by id
	changedTasks                  map[string]string // service id by task id
	// urgent is set unless all marked objects are nodes that join or return, or drained replicas that end.
	urgent bool
	// starting has the replacements that were told to start since the last update, and do not run yet.
	starting map[string]bool
	// started counts the replacements that began to run or failed since the last update, assigned those that got a node.
	started, assigned int
}

func newMeshTable(snap *cluster.Snapshot) *meshTable {
	m := &meshTable{
		current:   &protocol.Mesh{Complete: true},
		ackSeq:    1,
		services:  map[string]*meshService{},
		suspects:  map[string]bool{},
		keptAlive: map[string]bool{},
		stranded:  strandedTasks{},
		ports:     portClaims{specs: map[publishedPort]int{}, kept: map[publishedPort]string{}},
	}
	m.forgetChanges()
	if c := snap.Cluster(); c != nil {
		m.current.DataPathPort, m.current.Key = uint16(c.DataPathPort), c.MeshKey
		m.optsOut = optsOut(c)
		m.observeKeyRotation(c)
	}
	m.current.Digest = digest("", m.current)
	for s := range snap.Services() {
		m.changedServices[s.ID] = true
	}
	for t := range snap.TasksOfService("") {
		m.markTask(t)
	}
	for n := range snap.Nodes() {
		m.changedNodes[n.ID] = true // a new peer marks its tasks
	}
	m.advance(snap)
	m.current.Seq = 1 // also if the table is empty
	return m
}

// forgetChanges makes new maps: a cleared map that once was large stays slow to iterate.
func (m *meshTable) forgetChanges() {
	m.urgent, m.starting, m.started, m.assigned = false, map[string]bool{}, 0, 0
	m.changedNodes, m.changedServices, m.changedTasks = map[string]bool{}, map[string]bool{}, map[string]string{}
}

// marked returns the number of marked objects.
func (m *meshTable) marked() int {
	return len(m.changedNodes) + len(m.changedServices) + len(m.changedTasks)
}

// observe marks the object of an event.
func (m *meshTable) observe(ev cluster.Event) {
	m.observeMembers(ev)
	for _, t := range m.stranded.affectedBy(ev) {
		m.urgent = m.markTask(t) || m.urgent
	}
	switch ev.Kind {
	case cluster.KindTask:
		before, _ := ev.Old.(*cluster.Task)
		after, _ := ev.New.(*cluster.Task)
		if preparing(before) && preparing(after) {
			return // the steps of a preparation change no route
		}
		if s := m.services[cmp.Or(after, before).ServiceID]; s != nil && s.dependsOnHandover() {
			m.changedServices[s.obj.ID] = true // inHandover also reads tasks that are no replicas
		}
		m.countReplacement(ev.ID(), before, after)
		if m.markTask(before) || m.markTask(after) {
			m.urgent = m.urgent || !m.keepsRoutes(before, after)
		}
	case cluster.KindCluster:
		c, _ := ev.New.(*cluster.Cluster)
		m.observeKeyRotation(c)
	case cluster.KindService:
		m.changedServices[ev.ID()], m.urgent = true, true
	case cluster.KindNode:
		m.markNode(ev.ID())
	}
}

// countReplacement follows a task of a rolling update from its assignment until it runs or fails, so that the changes
// of one step can be sent together. A task is preparing while it waits on its node for the old replica to stop.
func (m *meshTable) countReplacement(id string, before, after *cluster.Task) {
	switch {
	case after == nil || !cluster.Before(after.Status.State, swarm.TaskStateRunning):
		if m.starting[id] {
			m.started++
		}
		delete(m.starting, id)
	case len(after.NetworksAttachments) == 0:
	case preparing(before):
		m.starting[id] = true
	case preparing(after):
		m.assigned++
	}
}

// stepComplete reports whether one step of a rolling update has ended, and all replacements of the next have nodes.
func (m *meshTable) stepComplete() bool {
	return len(m.starting) == 0 && m.started > 0 && m.assigned >= m.started
}

// keepsRoutes reports whether the change of a task has no effect on new connections.
func (m *meshTable) keepsRoutes(before, after *cluster.Task) bool {
	switch {
	case before == nil || before.ServiceID == "":
		return false
	case isStarting(after) && !isReplica(before) && m.services[after.ServiceID] != nil:
		return !m.services[after.ServiceID].noneServing
	case preparing(before):
		return after != nil && after.DesiredState == swarm.TaskStateRunning && after.Status.State == before.Status.State
	}
	return (after == nil || stopping(after)) && !m.serves(before.ServiceID, before.ID)
}

// markTask marks a task if the table depends on it, and reports whether it does.
func (m *meshTable) markTask(t *cluster.Task) bool {
	if t == nil || len(t.NetworksAttachments) == 0 || !isReplica(t) && !isStarting(t) && !preparing(t) {
		return false
	}
	m.changedTasks[t.ID] = t.ServiceID
	return true
}

func (m *meshTable) markNode(id string) {
	m.changedNodes[id] = true
	if p := m.current.Peer(id); p != nil && !p.Down {
		m.urgent = true
	}
}

// setSuspect marks a node as suspect or removes the mark. New connections avoid suspect nodes.
func (m *meshTable) setSuspect(nodeID string, suspect bool) {
	if m.suspects[nodeID] == suspect {
		return
	}
	if suspect {
		m.suspects[nodeID] = true
	} else {
		delete(m.suspects, nodeID)
	}
	m.markNode(nodeID)
}

// setKeptAlive records whether keepalives arrive from a node whose daemon has stopped.
func (m *meshTable) setKeptAlive(snap *cluster.Snapshot, nodeID string, alive bool) {
	if m.keptAlive[nodeID] == alive {
		return
	}
	m.keptAlive[nodeID] = alive
	for t := range snap.TasksOfNode(nodeID) {
		m.urgent = m.markTask(t) || m.urgent
	}
}

// avoids reports whether new connections avoid a replica because of its node. A replica works without a daemon unless
// it is on an overlay network, where its DNS lookups need one.
func (m *meshTable) avoids(b *protocol.Backend) bool {
	works := m.keptAlive[b.NodeID] && len(b.Networks) == 0
	return m.suspects[b.NodeID] && !works
}

// serves reports whether the current table sends new connections to a replica.
func (m *meshTable) serves(serviceID, taskID string) bool {
	s := m.current.Service(serviceID)
	if s == nil {
		return false
	}
	b := s.Backend(taskID)
	return b != nil && !b.Draining
}

// advance reads the marked objects from snap, and returns the update from the last table to the new one. It returns
// nil if the table stays as it is.
func (m *meshTable) advance(snap *cluster.Snapshot) *protocol.Mesh {
	u := newMeshUpdate(m.current)
	for id := range m.changedNodes {
		if snap.Node(id) == nil {
			delete(m.suspects, id)
			delete(m.keptAlive, id)
		}
		if u.setPeer(id, m.peer(snap.Node(id))) {
			for t := range snap.TasksOfNode(id) {
				m.markTask(t)
			}
		}
	}
	tasks := map[string][]string{} // by service id
	for id, serviceID := range m.changedTasks {
		if serviceID == "" {
			u.setService(id, attachedContainer(snap.Task(id)))
		} else {
			m.stranded.read(snap, serviceID, id)
			tasks[serviceID] = append(tasks[serviceID], id)
			m.changedServices[serviceID] = true
		}
	}
	m.readStores(snap)
	for _, id := range slices.Collect(maps.Keys(m.changedServices)) {
		m.readService(id, snap)
	}
	for _, id := range slices.Sorted(maps.Keys(m.changedServices)) {
		s := m.services[id]
		if s == nil {
			u.setService(id, nil)
			continue
		}
		tasks[id] = append(tasks[id], s.stoppedEarly(snap)...)
		if !slices.Equal(s.rejected, s.obj.RejectedVersions) {
			s.rejected, tasks[id] = s.obj.RejectedVersions, slices.AppendSeq(tasks[id], maps.Keys(s.replicas))
		}
		slices.Sort(tasks[id])
		for _, taskID := range tasks[id] {
			s.readTask(taskID, snap, m.avoids)
		}
		s.addChanges(u, snap, s.endpoints(snap, m.ports), tasks[id])
	}
	m.forgetChanges()
	if entries(u.Mesh) == 0 {
		return nil
	}
	m.current = m.current.Apply(u.Mesh)
	if !u.NoAck {
		m.ackSeq = u.Seq
	}
	return u.Mesh
}

// readService reads a service from snap. It marks other services whose old replicas lose a port to this service.
func (m *meshTable) readService(id string, snap *cluster.Snapshot) {
	s, obj := m.services[id], snap.Service(id)
	if s == nil {
		s = &meshService{replicas: map[string]*replica{}, replaces: map[string]string{}}
	} else {
		m.ports.count(s.obj, -1)
	}
	if obj == nil {
		s.releasePorts(m.ports)
		delete(m.services, id)
		return
	}
	s.obj, m.services[id] = obj, s
	s.bySource = settings.Balance.Text(obj.Spec.Labels) == "source"
	s.alias = settings.Alias.Text(obj.Spec.Labels)
	s.store = m.stores[id]
	m.ports.count(obj, 1)
	for _, p := range claimedPorts(obj) {
		if other := m.ports.kept[publishedPortOf(p)]; other != "" {
			m.changedServices[other] = true
		}
	}
}

// peer returns the entry of a node, or nil. A node without a data plane has no entry: it may share its address with
// another node on the same machine, and the connections of that node must not be attributed to it. Nor has a
// node before its first session: it has no address yet, so agents would ignore the entry.
func (m *meshTable) peer(n *cluster.Node) *protocol.Peer {
	if n == nil || n.NoDataPlane || n.DataAddr == "" && n.Status.State == swarm.NodeStateUnknown {
		return nil
	}
	p := &protocol.Peer{NodeID: n.ID, Addr: n.DataAddr, Down: n.Failed()}
	// The next leader must compute the same entry, and does not know which nodes were suspect before they went Down.
	p.Suspect = m.suspects[n.ID] && !p.Down
	p.WireGuard = m.wireGuard(n)
	if len(n.Attachments) > 0 {
		p.Attachments = n.Attachments
	}
	return p
}
