package orchestrator

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Observing the change of a node only marks the node. The next pass marks the affected slots, and evicts tasks.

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
	stateChanged := old.State() != new.State() || old.DaemonStopped() != new.DaemonStopped()
	if stateChanged || old.Spec.Availability != new.Spec.Availability {
		ev |= nodeAvailability
	}
	if descriptionChanged(old, new) {
		ev |= nodeDescription
	}
	if !maps.Equal(old.Attachments, new.Attachments) {
		ev |= nodeAttachments
	}
	return ev
}

// descriptionChanged reports whether anything has changed that constraints and the scheduler's other filters match.
func descriptionChanged(old, new *cluster.Node) bool {
	if old.Role != new.Role || old.NoDataPlane != new.NoDataPlane || old.Status.Addr != new.Status.Addr {
		return true
	}
	return !maps.Equal(old.Spec.Labels, new.Spec.Labels) || !reflect.DeepEqual(old.Description, new.Description)
}

// dropNode removes the entry of a node that has neither an object nor tasks in the store. Global services are marked,
// because their update may have been waiting for this slot only.
func (p *Planner) dropNode(n *node) {
	for _, s := range p.services {
		if s.mode.perNode() {
			s.forgetSlot(n.num)
			delete(s.dirty, n.num)
			p.clock.timers.set(timerKey{s.id, n.num}, noTime)
			p.dirty[s] = struct{}{}
		}
	}
	delete(p.allocator.nodesWithoutIngressAddr, n)
	p.clock.timers.set(timerKey{slot: n.num}, noTime)
	p.dropEntry(n)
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
		p.allocator.holdAttachments(old, false)
		p.retryScheduling = true // tasks may have waited for the node because of their volumes
		return
	}
	p.accounts.SetNode(new)
	n := p.node(new.ID)
	n.obj = new
	p.setOrphanTimer(n)
	ev := changesOf(old, new)
	if ev&nodeAttachments != 0 {
		p.allocator.holdAttachments(new, true)
		if old != nil {
			p.allocator.holdAttachments(old, false)
		}
	}
	if ev != 0 {
		p.changedNodes[new.ID] |= ev
	}
	if ev&(nodeAvailability|nodeDescription) != 0 {
		p.retryScheduling = true
	}
}

// processNodeChanges marks the slots that a changed node affects: those of its tasks and those of global services. It
// evicts the tasks that the node can no longer run.
func (x *pass) processNodeChanges() {
	if x.allocator.retryAllocation {
		for n := range x.allocator.nodesWithoutIngressAddr {
			x.changedNodes[n.id] |= nodeAttachments
		}
	}
	for s := range x.dirty {
		x.markNodesForConstraints(s)
	}
	if len(x.changedNodes) == 0 {
		return
	}
	var globals []*service
	for _, s := range x.services {
		if s.mode.perNode() && s.obj != nil {
			globals = append(globals, s)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(x.changedNodes)) {
		n, ev := x.nodes[id], x.changedNodes[id]
		delete(x.changedNodes, id)
		if n == nil {
			continue
		}
		if n.obj == nil && n.tasks == 0 {
			x.dropNode(n)
			continue
		}
		x.attacher.attachmentsOf(n)
		if ev&^nodeAttachments == 0 {
			continue
		}
		if ev&(nodeAvailability|nodeDescription) != 0 {
			for _, s := range globals {
				x.markSlot(s, n.num)
			}
			if !x.firstPass {
				x.markTasksOn(n)
			}
		}
		if !n.lost() && n.obj.Spec.Availability == swarm.NodeAvailabilityActive {
			for _, t := range evict(x.tx, n, x.services) {
				s := x.services[t.ServiceID]
				x.markSlot(s, x.slotOf(s, t))
				x.changedNodes[n.id] |= nodeDescription // check again until the change is committed
			}
		}
	}
}

// markNodesForConstraints marks the nodes of a service whose constraints have changed: some tasks may have to leave.
func (x *pass) markNodesForConstraints(s *service) {
	if !s.constraintsChanged {
		return
	}
	s.constraintsChanged = false
	for t := range x.tx.snap.TasksOfService(s.id) {
		if t.NodeID != "" && t.Live() {
			x.changedNodes[t.NodeID] |= nodeConstraints
		}
	}
}

// markTasksOn marks the slots of all tasks on a node.
func (x *pass) markTasksOn(n *node) {
	for t := range x.tx.snap.TasksOfNode(n.id) {
		if s := x.services[t.ServiceID]; s != nil {
			x.markSlot(s, x.slotOf(s, t))
		}
		// A replacement on another node may wait for this task. It is in the same slot.
	}
}

// orphanAfter is how long the tasks of a node that is down are assumed to exist (swarm-semantics.md, 6.6). Most are
// replaced long before. After that time their resources are free again, and global jobs stop waiting for the node.
const orphanAfter = 24 * time.Hour

// setOrphanTimer makes a pass look at the node when it has been down for orphanAfter, or at once if it has left and so
// has removed its containers. Timers of nodes have no service.
func (p *Planner) setOrphanTimer(n *node) {
	at := noTime
	if n.obj != nil && n.tasks > 0 && !n.obj.DownSince.IsZero() {
		if at = p.clock.clamped(n.obj.DownSince); n.obj.Status.Message != cluster.NodeLeftMessage {
			at = at.Add(orphanAfter)
		}
	}
	p.clock.timers.set(timerKey{slot: n.num}, at)
}

// clampOrphanTimers counts from now for the nodes that went down in the future.
func (p *Planner) clampOrphanTimers() {
	for _, n := range p.byNumber {
		if n != nil && n.obj != nil && p.clock.clampTime(n.obj.DownSince).Before(n.obj.DownSince) {
			p.setOrphanTimer(n)
		}
	}
}

// orphanTasksOf gives up the tasks of nodes that have left, or have been down for orphanAfter.
func (x *pass) orphanTasksOf(lost []*node) {
	for _, n := range lost {
		before := x.tx.changes
		for t := range x.tx.snap.TasksOfNode(n.id) {
			if t.Live() {
				x.tx.setStatus(t, swarm.TaskStateOrphaned, t.Status.Message, t.Status.Err)
			}
		}
		if x.tx.changes != before {
			x.setOrphanTimer(n) // check again until the change is committed
		}
	}
}
