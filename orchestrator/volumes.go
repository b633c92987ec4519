package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Package volumeplace says where tasks with local volumes may run. This file carries that out.

// BindingVolume returns the name of a volume that binds the service's replicas to their nodes, "" if they may move.
func BindingVolume(s *cluster.Service) string {
	if modeOf(s) != replicated || !volumeplace.Stays(s) {
		return ""
	}
	return localVolume(s.Spec.TaskTemplate.ContainerSpec)
}

// localVolume returns the name of the first volume whose data is on the node and outlives the task, "" for none.
func localVolume(c *swarm.ContainerSpec) string { return volumeplace.First(c) }

// observeVolume marks the nodes on which tasks must give up a volume, or may use it again.
func (p *Planner) observeVolume(old, new *cluster.Volume) {
	for _, id := range slices.Concat(volumeplace.BarredNodes(old), volumeplace.BarredNodes(new)) {
		if p.nodes[id] != nil && (old.Held(id) != new.Held(id) || old.Follow(id) != new.Follow(id)) {
			p.changedNodes[id] |= nodeDescription
		}
	}
	p.retryScheduling = true
}

// dataRecord returns the one of a slot's stored tasks that knows where the slot's data is, nil if none does.
func (s *service) dataRecord(stored []*cluster.Task) *cluster.Task {
	if s.volume == "" {
		return nil
	}
	return volumeplace.Record(stored)
}

// discardExcept is discard, but the slot's data record stays in the store. A service that is scaled down and up again
// finds its data by that record.
func (x *pass) discardExcept(t, record *cluster.Task) (wanted bool) {
	if t == nil || record == nil || t.ID != record.ID || t.Live() && x.node(t.NodeID).obj == nil {
		return x.discard(t)
	}
	if t.DesiredState != swarm.TaskStateRemove {
		x.setDesiredState(x.shutdown(t), swarm.TaskStateRemove)
	}
	return t.Wanted()
}

// assumeVolumes makes the later decisions of the pass know that a task is on a node, or waits for it.
func (e *edits) assumeVolumes(t *cluster.Task, node string, assigned bool) {
	if node != "" && localVolume(t.Spec.ContainerSpec) != "" {
		e.undo = append(e.undo, e.planner.volumes.Assume(t, node, assigned))
	}
}

// barred returns why a task must give up a volume on its node, "" if it need not.
func (e *edits) barred(t *cluster.Task) string {
	if !t.Live() {
		return ""
	}
	why, _ := volumeplace.Barred(e.snap, t, t.NodeID)
	return why
}

// vacateNode stops the task of a global service or job whose volume is being moved or has moved away, and reports
// whether that is all there is to do in the slot. While the move lasts, a new task waits for the node.
func (x *pass) vacateNode(sl *slot) bool {
	if sl.node == nil || sl.node.obj == nil || x.snap.Len(cluster.KindVolume) == 0 {
		return false
	}
	next := volumeplace.Sample(sl.obj, 0)
	next.NodeID = sl.node.id
	if why, outdated := volumeplace.Barred(x.snap, next, sl.node.id); outdated {
		x.stopOnNode(sl, why)
		return true
	}
	i := slices.IndexFunc(sl.tasks, func(t *cluster.Task) bool { return t.Wanted() && x.barred(t) != "" })
	switch {
	case i < 0:
		return false
	case sl.node.keepsTasks():
		x.restartSlot(sl)
	default:
		x.stopOnNode(sl, x.barred(sl.tasks[i]))
	}
	return true
}

// destination returns where the volumes of a task allow it to run.
func (x *pass) destination(s *service, t *cluster.Task) volumeplace.Destination {
	if s.mode.perNode() {
		return volumeplace.Destination{}
	}
	return x.volumes.Decide(x.snap, s.obj, t)
}

// bookVolumeNode books the node that has the task's data, or returns why the task waits.
func (x *pass) bookVolumeNode(
	s *service, t *cluster.Task, v volumeplace.Destination,
) (pl scheduler.Placement, lack string) {
	n := x.nodes[v.Node]
	switch {
	case n.lost():
		lack = "the node is down"
		if how := volumeplace.HowToGoOn(x.snap, s.obj, volumeplace.Place{Volume: v.Volume, Node: v.Node}); how != "" {
			lack += ", but " + how
		}
	case !n.keepsTasks():
		lack = "the node is drained"
	case n.paused() && !volumeplace.Interrupted(x.snap, t, n.id):
		lack = "the node is paused"
	case n.obj.EngineGone():
		lack = "the node's Docker Engine does not answer"
	case x.volumeInUse(s, t, n):
		lack = "the previous task is still stopping"
	default:
		if pl, lack = x.check(t, n.id); lack == "" {
			return pl, ""
		}
	}
	return pl, statuscode.WaitsForVolume.Text(hostname(n), v.Volume, lack)
}

// check is [scheduler.Accounts.Check], but a paused node takes back a task that was stopped for a move that has failed.
func (x *pass) check(t *cluster.Task, node string) (scheduler.Placement, string) {
	if n := x.nodes[node]; !n.lost() && n.paused() && volumeplace.Interrupted(x.snap, t, node) {
		active := *n.obj
		active.Spec.Availability = swarm.NodeAvailabilityActive
		x.accounts.SetNode(&active)
		defer x.accounts.SetNode(n.obj)
	}
	return x.accounts.Check(t, node, x.now)
}

// volumeInUse reports whether t would start beside a task that is still stopping: an earlier one of its slot, as on a
// node that was only cut off, or one of a removed service that has one of its volumes.
func (x *pass) volumeInUse(s *service, t *cluster.Task, n *node) bool {
	for old := range x.snap.TasksOfSlot(s.id, t.Slot) {
		if old = x.planned(old); old != nil && old.NodeID == n.id && old.Live() && !old.Wanted() && !waitsFor(t, old) {
			return true
		}
	}
	return x.usedByRemovedService(t, n) != ""
}

// usedByRemovedService returns a volume of t that a task of a removed service still has on the node, "" for none.
func (x *pass) usedByRemovedService(t *cluster.Task, n *node) string {
	if localVolume(t.Spec.ContainerSpec) == "" || n.lost() {
		return ""
	}
	names := volumeplace.Names(t, n.obj)
	if !x.volumes.InUse(names, n.id) {
		return ""
	}
	for old := range x.snap.TasksOfNode(n.id) {
		if !old.Live() || x.snap.Service(old.ServiceID) != nil {
			continue
		}
		for _, name := range volumeplace.Names(old, n.obj) {
			if slices.Contains(names, name) {
				return name
			}
		}
	}
	return ""
}

// bookOwnNode books the node of a global service's task, or returns why the task waits.
func (x *pass) bookOwnNode(t *cluster.Task) (pl scheduler.Placement, lack string) {
	if why, _ := volumeplace.Barred(x.snap, t, t.NodeID); why != "" {
		return pl, why
	}
	if name := x.usedByRemovedService(t, x.nodes[t.NodeID]); name != "" {
		return pl, statuscode.WaitsForVolume.Text(hostname(x.nodes[t.NodeID]), name, "the previous task is still stopping")
	}
	return x.check(t, t.NodeID)
}

// constrained returns the task as the scheduler must see it to apply further constraints.
func constrained(t *cluster.Task, more []string) *cluster.Task {
	if len(more) == 0 {
		return t
	}
	c, p := *t, swarm.Placement{}
	if t.Spec.Placement != nil {
		p = *t.Spec.Placement
	}
	p.Constraints = slices.Concat(p.Constraints, more)
	c.Spec.Placement = &p
	return &c
}
