package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file feeds each committed change into the planner's indexes, and marks what the next pass must reconcile.

// Observe updates the planner after one committed change. Every change must be observed once and in order.
func (p *Planner) Observe(ev cluster.Event) {
	p.accounts.SetIndex(ev.Index)
	switch ev.Kind {
	case cluster.KindCluster:
		c, _ := ev.New.(*cluster.Cluster)
		p.observeCluster(c)
	case cluster.KindNode:
		p.observeNode(cast[*cluster.Node](ev.Old), cast[*cluster.Node](ev.New))
		p.markGroups()
	case cluster.KindNetwork:
		p.observeNetwork(cast[*cluster.Network](ev.Old), cast[*cluster.Network](ev.New))
	case cluster.KindService:
		p.observeService(cast[*cluster.Service](ev.Old), cast[*cluster.Service](ev.New))
	case cluster.KindTask:
		p.observeTask(cast[*cluster.Task](ev.Old), cast[*cluster.Task](ev.New))
	case cluster.KindVolume:
		p.observeVolume(cast[*cluster.Volume](ev.Old), cast[*cluster.Volume](ev.New))
	}
}

// cast returns the object as its own type, nil if there is none.
func cast[T cluster.Object](o cluster.Object) T {
	t, _ := o.(T)
	return t
}

// observeCluster updates the settings that a pass uses.
func (p *Planner) observeCluster(c *cluster.Cluster) {
	p.accounts.SetCluster(c)
	p.allocator.encryptAll = c.EncryptsAll()
	p.allocator.subnets.SetCluster(c)
	p.historyLimit = int(settings.TaskHistory.Int(nil))
	if c != nil {
		if limit := c.Spec.Orchestration.TaskHistoryRetentionLimit; limit != nil {
			p.historyLimit = int(*limit)
		}
	}
	p.allocator.changedNetworks = true
}

// observeNetwork updates the planner after a change of a network.
func (p *Planner) observeNetwork(old, new *cluster.Network) {
	id := p.allocator.setNetwork(old, new)
	if new == nil {
		p.accounts.RemoveNetwork(id)
	} else {
		p.accounts.SetNetwork(new)
	}
	// Networks are few and change rarely, so everything that may depend on them is checked again.
	for _, n := range p.nodes {
		if n.obj == nil {
			continue
		}
		if new == nil || new.Spec.Ingress || n.uses[id] > 0 {
			p.changedNodes[n.id] |= nodeAttachments
		}
	}
	for _, s := range p.services {
		p.requestAllocation(s)
	}
}

// observeService updates the planner after a change of a service.
func (p *Planner) observeService(old, new *cluster.Service) {
	p.allocator.holdEndpoint(old, new)
	p.volumes.SetService(old, new)
	p.members.setService(old, new)
	p.markGroupOf(old)
	p.markGroupOf(new)
	if new == nil {
		s := p.service(old.ID)
		s.obj = nil
		p.dirty[s] = struct{}{}
		delete(p.allocator.unallocatedServices, s)
		return
	}
	s := p.service(new.ID)
	if s.setObject(new) {
		s.all = true
	}
	if old == nil || old.SpecVersion != new.SpecVersion {
		s.allocationDue = true
		if len(s.pending) > 0 || localVolume(new.Spec.TaskTemplate.ContainerSpec) != "" {
			p.retryScheduling = true // the new spec may need less, or decide where a shared volume is
		}
	}
	p.dirty[s] = struct{}{}
}

// requestAllocation makes the next pass check the ports and addresses of a service.
func (p *Planner) requestAllocation(s *service) {
	s.allocationDue = true
	p.dirty[s] = struct{}{}
}

// observeTask updates the planner after a change of a task.
func (p *Planner) observeTask(old, new *cluster.Task) {
	p.accounts.SetTask(old, new)
	was, is := holdsAddresses(old), holdsAddresses(new)
	// Stored tasks are never modified, so the same slice means the same addresses.
	readdressed := was && is && &old.NetworksAttachments[0] != &new.NetworksAttachments[0]
	if was != is || readdressed {
		if is {
			p.holdTaskAddresses(new, true)
		}
		if was {
			p.holdTaskAddresses(old, false)
		}
	}
	if freesCapacity(old, new) {
		p.retryScheduling = true
	}
	p.countOnNode(old, new)
	t := new
	if t == nil {
		t = old
	}
	if p.volumes.SetTask(t.ID, new) {
		p.retryScheduling = true
	}
	if t.OneOff != nil {
		if p.oneOffs[t.ID] = struct{}{}; new == nil {
			delete(p.oneOffs, t.ID)
		}
		return
	}
	if t.ServiceID == "" {
		if unassigned(new) || attachmentEnded(new) {
			p.attachmentTasks[t.ID] = struct{}{}
			p.retryScheduling = true
		} else {
			delete(p.attachmentTasks, t.ID)
		}
		return
	}
	s := p.service(t.ServiceID)
	switch {
	case old == nil:
		s.addTask(new, 1)
	case new == nil:
		s.addTask(old, -1)
	}
	if s.inGroup() {
		p.changedGroups[s.group.GroupID] = struct{}{}
	}
	if unassigned(new) {
		s.pending[t.ID] = struct{}{}
		p.pendingServices[s] = struct{}{}
	} else if len(s.pending) > 0 {
		if delete(s.pending, t.ID); len(s.pending) == 0 {
			delete(p.pendingServices, s)
		}
	}
	if s.all {
		return
	}
	num := p.slotOf(s, t)
	if !p.routineChange(s, num, old, new) {
		p.markSlot(s, num)
	}
}

// freesCapacity reports whether a change of a task may let a pending task fit: it had a node, and was removed, has
// ended or was told to stop.
func freesCapacity(old, new *cluster.Task) bool {
	if old == nil || !old.Live() {
		return false
	}
	if new == nil || !new.Live() {
		return true
	}
	return old.Wanted() && !new.Wanted()
}

// holdsAddresses reports whether the task's addresses are in use: until the task has ended.
func holdsAddresses(t *cluster.Task) bool {
	return t != nil && len(t.NetworksAttachments) > 0 && !cluster.Terminal(t.Status.State)
}

// unassigned reports whether the task still needs a node.
func unassigned(t *cluster.Task) bool {
	return t != nil && t.Wanted() && cluster.Before(t.Status.State, swarm.TaskStateAssigned)
}

// attachmentEnded reports whether a task without a service has ended, so that its record can be removed. Such a task is
// not restarted and has no history: its container is gone or was disconnected from the network.
func attachmentEnded(t *cluster.Task) bool {
	if t == nil {
		return false
	}
	if cluster.Terminal(t.Status.State) {
		return true
	}
	return t.DesiredState == swarm.TaskStateRemove && finished(t)
}

// routineChange reports whether a change of a task needs no pass. Two changes do not, and they are nearly all that
// happens in a cluster: a task was created with a node in an empty slot, or the only task of a slot came closer to
// RUNNING.
func (p *Planner) routineChange(s *service, num int, old, new *cluster.Task) bool {
	if new == nil || s.obj == nil {
		return false
	}
	if new.DesiredState != s.mode.goal() || !new.Live() {
		return false
	}
	if len(new.Labels) > 0 {
		return false // the task is part of a rebalance, or the new data record of its slot
	}
	if old == nil {
		if s.known.Has(num) {
			return false // the slot was not empty
		}
		isCurrent := new.SpecVersion == s.obj.SpecVersion && s.inCurrentRun(new)
		if !isCurrent || !p.nodes[new.NodeID].keepsTasks() {
			return false
		}
		if _, dirty := s.dirty[num]; dirty || s.resumes() {
			return false
		}
		s.known.Put(num, true)
		s.occupied.Put(num, true)
		s.steady.Put(num, true)
		return true
	}
	if restarted(new) && len(s.versions) > 1 {
		return false // the task may occupy a worker of an update from READY on
	}
	return s.steady.Has(num) && old.DesiredState == s.mode.goal() && old.Live()
}

// countOnNode updates the number of tasks on a node.
func (p *Planner) countOnNode(old, new *cluster.Task) {
	was, is := "", ""
	if old != nil {
		was = old.NodeID
	}
	if new != nil {
		is = new.NodeID
	}
	if was == is {
		return
	}
	if is != "" {
		n := p.node(is)
		if n.tasks++; n.tasks == 1 {
			p.setOrphanTimer(n)
		}
	}
	if was != "" {
		n := p.node(was)
		if n.tasks--; n.tasks == 0 {
			p.setOrphanTimer(n)
			if n.obj == nil {
				p.changedNodes[n.id] |= nodeAvailability
			}
		}
	}
}

// holdTaskAddresses adds or removes a task as the holder of its addresses, and as a user of its node's attachments.
func (p *Planner) holdTaskAddresses(t *cluster.Task, hold bool) {
	for i := range t.NetworksAttachments {
		a := &t.NetworksAttachments[i]
		for _, cidr := range a.Addresses {
			p.allocator.holdAddress(a.Network.ID, cidr, hold)
		}
		if t.NodeID == "" || len(a.Addresses) == 0 {
			continue
		}
		n := p.node(t.NodeID)
		if hold {
			n.uses[a.Network.ID]++
		} else if n.uses[a.Network.ID]--; n.uses[a.Network.ID] == 0 {
			delete(n.uses, a.Network.ID)
			p.changedNodes[n.id] |= nodeAttachments
		}
	}
}
