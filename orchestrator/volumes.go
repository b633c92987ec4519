package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A local volume exists on one node, so its tasks must run there. Package volumeplace decides where, and this file
// applies that during scheduling. A task is barred from a node while its volume is being moved (Volume.Held), or after
// it has moved away (Volume.Follow names the new node).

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
		if p.nodes[id] == nil {
			continue
		}
		if old.Held(id) != new.Held(id) || old.Follow(id) != new.Follow(id) {
			p.changedNodes[id] |= nodeDescription
		}
	}
	p.retryScheduling = true
	p.markGroups()
}

// dataRecord returns the one of a slot's stored tasks that knows where the slot's data is, nil if none does.
func (s *service) dataRecord(snap *cluster.Snapshot, stored []*cluster.Task) *cluster.Task {
	switch {
	case s.volume != "":
		return volumeplace.Record(stored)
	case s.mode == replicated:
		return cmp.Or(replicadata.Holder(snap, s.obj, stored), replicadata.HostnameHolder(snap, s.obj, stored))
	}
	return nil
}

// updateHostData tells the slot's tasks which of their bind mounts have become volumes since they were created.
func updateHostData(tx *draft, sl *slot) {
	if len(sl.hostData) == 0 {
		return
	}
	for i, t := range sl.tasks {
		if cluster.Terminal(t.Status.State) {
			continue
		}
		listed := hostdata.Mounted(sl.obj.Spec.Labels, &t.Spec)
		if slices.ContainsFunc(listed, func(h cluster.HostData) bool { return !slices.Contains(t.HostData, h) }) {
			sl.tasks[i] = tx.rewrite(t)
			sl.tasks[i].HostData = listed
		}
	}
}

// discardExcept is discard, but the slot's data record stays in the store. A service that is scaled down and up again
// finds its data by that record.
func (tx *draft) discardExcept(t, record *cluster.Task) (wanted bool) {
	isRecord := t != nil && record != nil && t.ID == record.ID
	if !isRecord {
		return tx.discard(t)
	}
	if t.Live() && tx.node(t.NodeID).obj == nil {
		return tx.discard(t) // its node was removed, and will never report that it has stopped
	}
	if t.DesiredState != swarm.TaskStateRemove {
		tx.setDesiredState(tx.shutdown(t), swarm.TaskStateRemove)
	}
	return t.Wanted()
}

// assumeVolumes makes the later decisions of the pass know that a task is on a node, or waits for it.
func (tx *draft) assumeVolumes(t *cluster.Task, node string, assigned bool) {
	if node != "" && volumeplace.HasVolumes(t) {
		tx.undo = append(tx.undo, tx.volumes.Assume(t, node, assigned))
	}
}

// barred returns why a task must give up a volume on its node or follow its placement group, "" if it need not.
func (tx *draft) barred(t *cluster.Task) string {
	if !t.Live() {
		return ""
	}
	why, _ := volumeplace.Barred(tx.snap, t, t.NodeID)
	return cmp.Or(why, tx.separated[t.ID])
}

// vacateNode stops the task of a global service or job whose volume is being moved or has moved away, and reports
// whether that is all there is to do in the slot. While the move lasts, a new task waits for the node.
func vacateNode(tx *draft, sl *slot) bool {
	if sl.node == nil || sl.node.obj == nil || tx.snap.Len(cluster.KindVolume) == 0 {
		return false
	}
	next := volumeplace.Sample(sl.obj, 0)
	next.NodeID = sl.node.id
	if why, outdated := volumeplace.Barred(tx.snap, next, sl.node.id); outdated {
		stopOnNode(tx, sl, why)
		return true
	}
	i := slices.IndexFunc(sl.tasks, func(t *cluster.Task) bool { return t.Wanted() && tx.barred(t) != "" })
	switch {
	case i < 0:
		return false
	case sl.node.keepsTasks():
		restartSlot(tx, sl)
	default:
		stopOnNode(tx, sl, tx.barred(sl.tasks[i]))
	}
	return true
}

// destination returns where the volumes and the placement group of a task allow it to run.
func destination(tx *draft, s *service, t *cluster.Task) volumeplace.Destination {
	if s.mode.perNode() {
		return volumeplace.Destination{}
	}
	v := tx.volumes.Decide(tx.snap, s.obj, t)
	if s.inGroup() && v.Node == "" && v.Wait == "" {
		return joinGroup(tx, s, t, v)
	}
	return v
}

// bookVolumeNode books the node that has the task's data, or returns why the task waits.
func (pc *placer) bookVolumeNode(
	s *service, t *cluster.Task, v volumeplace.Destination,
) (pl scheduler.Placement, lack string) {
	n := pc.tx.nodes[v.Node]
	_, isReplicaVolume := replicadata.Parse(v.Volume)
	switch {
	case n.lost():
		lack = "the node is down"
	case !n.keepsTasks():
		lack = "the node is drained"
	case n.paused() && !isReplicaVolume && !volumeplace.Interrupted(pc.tx.snap, t, n.id):
		lack = "the node is paused"
	case n.obj.EngineGone():
		lack = "the node's Docker Engine does not answer"
	case t.OneOff == nil && volumeInUse(pc.tx, s, t, n):
		lack = "the previous task is still stopping"
	default:
		if paths := volumeplace.MissingFor(pc.tx.snap, s.obj, t, n.obj); v.Group != "" && paths != "" {
			lack = "the node lacks " + paths + "; provide it there, or remove the mount"
		} else if pl, lack = pc.check(t, n.id); lack == "" {
			return pl, ""
		}
	}
	if v.Group != "" {
		return pl, statuscode.WaitsForGroup.Text(hostname(n), volumeplace.ParseGroup(s.obj.Spec.Labels), lack)
	}
	return pl, statuscode.WaitsForVolume.Text(hostname(n), v.Volume,
		lack+volumeplace.HowToStartEmpty(pc.tx.snap, s.obj, t))
}

// check is [scheduler.Accounts.Check], but a paused node takes back a task that was stopped for a move that has failed,
// or that would leave its replica volumes behind.
func (pc *placer) check(t *cluster.Task, node string) (scheduler.Placement, string) {
	n := pc.tx.nodes[node]
	isPaused := !n.lost() && n.paused()
	if isPaused && returnsToItsData(pc.tx, t, node) {
		active := *n.obj
		active.Spec.Availability = swarm.NodeAvailabilityActive
		pc.tx.accounts.SetNode(&active)
		defer pc.tx.accounts.SetNode(n.obj)
	}
	return pc.tx.accounts.Check(t, node, pc.tx.now)
}

// returnsToItsData reports whether the node has data of t: a volume whose move has failed, or replica volumes.
func returnsToItsData(tx *draft, t *cluster.Task, node string) bool {
	return volumeplace.Interrupted(tx.snap, t, node) || returnsToReplicaVolumes(tx, t, node)
}

// volumeInUse reports whether t would start beside a task that is still stopping: an earlier one of its slot, as on a
// node that was only cut off, or one of a removed service that has one of its volumes.
func volumeInUse(tx *draft, s *service, t *cluster.Task, n *node) bool {
	for old := range tx.snap.TasksOfSlot(s.id, t.Slot) {
		if old = tx.planned(old); isStoppingOn(old, n) && !waitsFor(t, old) {
			return true
		}
	}
	return usedByRemovedService(tx, t, n) != ""
}

// usedByRemovedService returns a volume of t that a task of a removed service still has on the node, "" for none.
func usedByRemovedService(tx *draft, t *cluster.Task, n *node) string {
	if !volumeplace.HasVolumes(t) || n.lost() {
		return ""
	}
	names := volumeplace.Names(t, n.obj)
	if !tx.volumes.InUse(names, n.id) {
		return ""
	}
	for old := range tx.snap.TasksOfNode(n.id) {
		if !old.Live() || tx.snap.Service(old.Owner()) != nil {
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
func (pc *placer) bookOwnNode(t *cluster.Task) (pl scheduler.Placement, lack string) {
	if why, _ := volumeplace.Barred(pc.tx.snap, t, t.NodeID); why != "" {
		return pl, why
	}
	n := pc.tx.nodes[t.NodeID]
	if name := usedByRemovedService(pc.tx, t, n); name != "" {
		return pl, statuscode.WaitsForVolume.Text(hostname(n), name, "the previous task is still stopping")
	}
	return pc.check(t, t.NodeID)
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
