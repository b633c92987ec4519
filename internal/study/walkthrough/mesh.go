package walkthrough

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file plans the kernel state of each simulated node with plan.Build, and follows a connection through those
// plans. A lesson's cluster has one service with one published port, and only the ingress network.

// Balancer is the name of the external load balancer.
const Balancer = "load balancer"

// Entry is an address to which a client can connect: a node's, or that of the [Balancer].
type Entry struct {
	Name string `json:"name"`
	// Ways has those of consecutive connections. After the last one, they repeat.
	Ways []Way `json:"ways"`
}

// Way is the path of one connection.
type Way struct {
	// There and Back are the hostnames of the nodes that the request and its reply pass, in that order.
	There []string `json:"there"`
	Back  []string `json:"back,omitempty"`
	// Task names the replica that responds. It is empty if none does.
	Task   string `json:"task,omitempty"`
	TaskID string `json:"taskID,omitempty"`
}

// mesh is the routing mesh at one frame.
type mesh struct {
	snap *cluster.Snapshot
	// nodes is sorted by id, and tasks is by address on the ingress network.
	nodes []*meshNode
	tasks map[netip.Addr]*cluster.Task
}

type meshNode struct {
	plan.Node
	name  string
	state plan.State
}

// plan makes the mesh follow a frame. It stands in for the leader, which sends all nodes the running tasks, and for the
// heartbeats and pings that tell them of a dead node.
func (m *mesh) plan(f simulate.Frame) error {
	before := m.nodes
	m.snap, m.nodes, m.tasks = f.Snapshot, nil, make(map[netip.Addr]*cluster.Task)
	ingress := plan.Network{Ingress: true}
	for n := range m.snap.Networks() {
		ingress.ID, ingress.Name, ingress.VNI = n.ID, n.Spec.Name, n.VXLANID()
	}
	var peers []plan.Node
	for n := range m.snap.Nodes() {
		gateway, err1 := netip.ParsePrefix(n.Attachments[ingress.ID])
		underlay, err2 := netip.ParseAddr(n.DataAddr)
		if err := errors.Join(err1, err2); err != nil {
			return fmt.Errorf("cannot read the addresses of %s: %w", n.Description.Hostname, err)
		}
		ingress.Subnet = gateway.Masked()
		peer := plan.Node{
			ID: n.ID, Underlay: underlay, Alive: !f.Silent[n.ID], Gateways: map[string]netip.Addr{ingress.ID: gateway.Addr()},
		}
		peers, m.nodes = append(peers, peer), append(m.nodes, &meshNode{Node: peer, name: n.Description.Hostname})
	}
	port, err := m.publishedPort()
	if err != nil {
		return err
	}
	for i, n := range m.nodes {
		in := plan.Input{
			Self: n.Node, Peers: slices.Concat(peers[:i], peers[i+1:]),
			Networks: []plan.Network{ingress}, Ports: []plan.PublishedPort{port},
		}
		var previous *plan.State
		if before != nil {
			previous = &before[i].state
		}
		if n.state, err = plan.Build(in, previous); err != nil {
			return fmt.Errorf("cannot plan the routes of %s: %w", n.name, err)
		}
	}
	return nil
}

// publishedPort returns the service's port with its running tasks, and notes their addresses.
func (m *mesh) publishedPort() (port plan.PublishedPort, err error) {
	for s := range m.snap.Services() {
		config := s.Endpoint.Ports[0]
		port = plan.PublishedPort{
			ServiceID: s.ID, Name: s.Spec.Name, Protocol: plan.TCP,
			Published: uint16(config.PublishedPort), Target: uint16(config.TargetPort),
		}
	}
	for t := range m.snap.Tasks() {
		if !t.Running() {
			continue
		}
		prefix, err := netip.ParsePrefix(t.NetworksAttachments[0].Addresses[0])
		if err != nil {
			return port, fmt.Errorf("cannot read the address of task %s: %w", t.ID, err)
		}
		m.tasks[prefix.Addr()] = t
		port.Backends = append(port.Backends, plan.Backend{TaskID: t.ID, NodeID: t.NodeID, Addr: prefix.Addr()})
	}
	return port, nil
}

// tables returns the routing table of each node.
func (m *mesh) tables() map[string]Note {
	notes := make(map[string]Note)
	for _, n := range m.nodes {
		if !n.Alive {
			notes[n.name] = Note{Title: "Powered off"}
			continue
		}
		port := n.state.Table.Ports[0]
		note := Note{Title: fmt.Sprintf("Port %d leads to", port.Port)}
		for _, backend := range port.Backends {
			note.Items = append(note.Items, Item{Text: simulate.TaskName(m.snap, m.tasks[backend.Addr()])})
		}
		notes[n.name] = note
	}
	return notes
}

// entries returns the ways of the connections to each node. The kernel uses a port's backends in turn.
func (m *mesh) entries() (all []Entry) {
	for _, n := range m.nodes {
		e := Entry{Name: n.name}
		if n.Alive {
			for _, backend := range n.state.Table.Ports[0].Backends {
				e.Ways = append(e.Ways, m.follow(n, backend.Addr()))
			}
		}
		if len(e.Ways) == 0 {
			e.Ways = []Way{{There: []string{n.name}}}
		}
		all = append(all, e)
	}
	return all
}

// follow returns the way of a connection for which an entry node has chosen a replica.
func (m *mesh) follow(entry *meshNode, replica netip.Addr) Way {
	way := Way{There: []string{entry.name}}
	host := entry
	if next := m.nextHop(entry, plan.MainTable, replica); next != nil {
		host, way.There = next, append(way.There, next.name)
	}
	t := m.tasks[replica]
	if t.NodeID != host.ID || !host.Alive {
		return way
	}
	way.Task, way.TaskID, way.Back = simulate.TaskName(m.snap, t), t.ID, []string{host.name}
	// The host recognizes the entry node by its MAC address. The connection's mark then selects the reply's route.
	for _, peer := range host.state.Table.Peers {
		if peer.MAC != entry.state.Overlays[0].MAC {
			continue
		}
		if next := m.nextHop(host, peer.Mark, anyClient); next != nil {
			way.Back = append(way.Back, next.name)
		}
	}
	return way
}

// anyClient is an address outside the cluster.
var anyClient = netip.AddrFrom4([4]byte{203, 0, 113, 1})

// nextHop returns the node to which a routing table sends a packet, nil if it has no route to another node.
func (m *mesh) nextHop(from *meshNode, table uint32, to netip.Addr) *meshNode {
	for _, route := range from.state.Routes {
		if route.Table != table || !route.Dst.Contains(to) {
			continue
		}
		for _, n := range m.nodes {
			if n.state.Overlays[0].Gateway == route.Via {
				return n
			}
		}
	}
	return nil
}

// balanced returns the entry of a load balancer that uses the responding nodes in turn.
func balanced(nodes []Entry) Entry {
	healthy := slices.DeleteFunc(slices.Clone(nodes), func(e Entry) bool { return e.Ways[0].Task == "" })
	e := Entry{Name: Balancer}
	for round := 0; len(healthy) > 0 && round < len(healthy[0].Ways); round++ {
		for _, n := range healthy {
			e.Ways = append(e.Ways, n.Ways[round%len(n.Ways)])
		}
	}
	return e
}
