package orchestrator

import (
	"maps"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// node is what the planner keeps about one node between passes.
type node struct {
	id string
	// num is the node's slot number in global services and jobs. Another node gets the number only after this entry is
	// dropped.
	num int
	// obj is the node as stored. It is nil if the node was removed, or if only its tasks have been observed.
	obj *cluster.Node
	// tasks is the number of stored tasks that are assigned to the node.
	tasks int
	// uses counts for each network the tasks on the node that have an address there.
	uses map[string]int
}

// lost reports whether the node is down or removed. Its tasks must run elsewhere, and nobody can stop them there. Tasks
// of a node in state unknown or disconnected stay (swarm-semantics.md, 4.3).
func (n *node) lost() bool {
	return n == nil || n.obj == nil || n.obj.Status.State == swarm.NodeStateDown
}

// keepsTasks reports whether tasks may stay on the node: it is neither lost nor drained.
func (n *node) keepsTasks() bool {
	return !n.lost() && n.obj.Spec.Availability != swarm.NodeAvailabilityDrain
}

func (n *node) paused() bool { return n.obj.Spec.Availability == swarm.NodeAvailabilityPause }

// nodeEvent says what has changed about a node since the last pass.
type nodeEvent uint8

const (
	nodeAvailability nodeEvent = 1 << iota // its state or availability, or its existence
	nodeDescription                        // what constraints and resources are checked against
	nodeAttachments                        // the networks it is attached to, or should be
	nodeConstraints                        // the constraints of a service that has tasks on it
)

// changesOf compares two versions of a node.
func changesOf(old, new *cluster.Node) nodeEvent {
	if old == nil || new == nil {
		return nodeAvailability | nodeDescription | nodeAttachments
	}
	var ev nodeEvent
	if old.State() != new.State() || old.Spec.Availability != new.Spec.Availability {
		ev |= nodeAvailability
	}
	if old.Role != new.Role || old.NoDataPlane != new.NoDataPlane || old.Status.Addr != new.Status.Addr ||
		!maps.Equal(old.Spec.Labels, new.Spec.Labels) || !reflect.DeepEqual(old.Description, new.Description) {
		ev |= nodeDescription
	}
	if !maps.Equal(old.Attachments, new.Attachments) {
		ev |= nodeAttachments
	}
	return ev
}

// node returns the entry of a node id and creates it if needed.
func (p *Planner) node(id string) *node {
	n := p.nodes[id]
	if n == nil {
		n = &node{id: id, uses: make(map[string]int)}
		if k := len(p.freeNumbers); k > 0 {
			n.num, p.freeNumbers = p.freeNumbers[k-1], p.freeNumbers[:k-1]
			p.byNumber[n.num] = n
		} else {
			n.num = len(p.byNumber)
			p.byNumber = append(p.byNumber, n)
		}
		p.nodes[id] = n
	}
	return n
}

// dropNode removes the entry of a node that has neither an object nor tasks in the store. Global services are marked,
// because their update may have been waiting for this slot only.
func (p *Planner) dropNode(n *node) {
	for _, s := range p.services {
		if s.mode.perNode() {
			s.forgetSlot(n.num)
			delete(s.dirty, n.num)
			p.timers.set(timerKey{s.id, n.num}, noTime)
			p.dirty[s] = struct{}{}
		}
	}
	delete(p.nodes, n.id)
	delete(p.nodesWithoutIngressAddr, n)
	p.timers.set(timerKey{slot: n.num}, noTime)
	p.byNumber[n.num] = nil
	p.freeNumbers = append(p.freeNumbers, n.num)
}

// observeNode updates the planner after a change of a node.
func (p *Planner) observeNode(old, new *cluster.Node) {
	p.volumes.SetNode(old, new)
	if new == nil {
		p.accounts.RemoveNode(old.ID)
		n := p.node(old.ID)
		n.obj = nil
		p.setOrphanTimer(n)
		p.changedNodes[old.ID] |= changesOf(old, nil)
		p.holdAttachments(old, false)
		p.retryScheduling = true // tasks may have waited for the node because of their volumes
		return
	}
	p.accounts.SetNode(new)
	n := p.node(new.ID)
	n.obj = new
	p.setOrphanTimer(n)
	ev := changesOf(old, new)
	if ev&nodeAttachments != 0 {
		p.holdAttachments(new, true)
		if old != nil {
			p.holdAttachments(old, false)
		}
	}
	if ev != 0 {
		p.changedNodes[new.ID] |= ev
	}
	if ev&(nodeAvailability|nodeDescription) != 0 {
		p.retryScheduling = true
	}
}

func (p *Planner) holdAttachments(n *cluster.Node, hold bool) {
	for network, cidr := range n.Attachments {
		p.holdAddress(network, cidr, hold)
	}
}

// processNodeChanges marks the slots that a changed node affects: those of its tasks and those of global services. It
// evicts the tasks that the node can no longer run.
func (x *pass) processNodeChanges() {
	if x.retryAllocation {
		for n := range x.nodesWithoutIngressAddr {
			x.changedNodes[n.id] |= nodeAttachments
		}
	}
	for s := range x.dirty {
		x.markNodesForConstraints(s)
	}
	if len(x.changedNodes) == 0 {
		return
	}
	ids := make([]string, 0, len(x.changedNodes))
	for id := range x.changedNodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	var globals []*service
	for _, s := range x.services {
		if s.mode.perNode() && s.obj != nil {
			globals = append(globals, s)
		}
	}
	for _, id := range ids {
		n, ev := x.nodes[id], x.changedNodes[id]
		delete(x.changedNodes, id)
		if n == nil {
			continue
		}
		if n.obj == nil && n.tasks == 0 {
			x.dropNode(n)
			continue
		}
		x.attachmentsOf(n)
		if ev&^nodeAttachments == 0 {
			continue
		}
		if ev&(nodeAvailability|nodeDescription) != 0 {
			for _, s := range globals {
				s.dirty[n.num] = struct{}{}
				x.dirty[s] = struct{}{}
			}
			if !x.firstPass {
				x.markTasksOn(n)
			}
		}
		if !n.lost() && n.obj.Spec.Availability == swarm.NodeAvailabilityActive {
			x.evict(n)
		}
	}
}

// markNodesForConstraints marks the nodes of a service whose constraints have changed: some tasks may have to leave.
func (x *pass) markNodesForConstraints(s *service) {
	if !s.constraintsChanged {
		return
	}
	s.constraintsChanged = false
	for t := range x.snap.TasksOfService(s.id) {
		if t.NodeID != "" && t.Live() {
			x.changedNodes[t.NodeID] |= nodeConstraints
		}
	}
}

// markTasksOn marks the slots of all tasks on a node.
func (x *pass) markTasksOn(n *node) {
	for t := range x.snap.TasksOfNode(n.id) {
		if s := x.services[t.ServiceID]; s != nil {
			s.dirty[x.slotOf(s, t)] = struct{}{}
			x.dirty[s] = struct{}{}
		}
		// A replacement on another node may wait for this task. It is in the same slot.
	}
}
