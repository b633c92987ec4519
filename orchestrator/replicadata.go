package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A replica's implicit data is its anonymous volumes and writable uploaded files (package replicadata). The replica
// prefers the node that has this data, but can start without it elsewhere. The holder is the task that marks that node.

// How long a replica waits for the node with its implicit data. It never waits for one that has failed or is drained.
const (
	// implicitDataGrace is for a node that is up, but whose engine is restarting or still stopping the previous task.
	implicitDataGrace = 30 * time.Second
	// rebootGrace is for a node whose daemon has stopped, as in a reboot. A server's firmware alone can take minutes.
	rebootGrace = 5 * time.Minute
)

// implicitDataHolder returns the task of a slot whose node has the slot's implicit data, nil if there is none.
func implicitDataHolder(tx *draft, s *service, tasks []*cluster.Task) (holder *cluster.Task) {
	for _, t := range tasks {
		if !replicadata.Holds(t) {
			continue
		}
		if holder == nil || holdsBetter(tx, t, holder) {
			holder = t
		}
	}
	if holder == nil || !replicadata.Kept(tx.snap, s.obj) {
		return nil
	}
	return holder
}

// holdsBetter reports whether the implicit data of t is preferred to the data of other. On the same node the newer task
// wins, because it has inherited the data. Otherwise an available node wins, and then the older task: two nodes have
// data only while the replica has never become ready on the second.
func holdsBetter(tx *draft, t, other *cluster.Task) bool {
	newer := tasktime.Compare(&t.Task, &other.Task) > 0
	if t.NodeID == other.NodeID {
		return newer
	}
	if available := tx.nodes[t.NodeID].keepsTasks(); available != tx.nodes[other.NodeID].keepsTasks() {
		return available
	}
	return !newer
}

// implicitDataSource returns the task whose implicit data t should take over, nil if there is none or t has no choice.
func implicitDataSource(tx *draft, s *service, t *cluster.Task) *cluster.Task {
	if s.mode != replicated || t.Replaces == "" {
		return nil
	}
	return implicitDataHolder(tx, s, tx.tasksOf(s, t.Slot, nil))
}

// withImplicitData adds a preference for the node with the task's implicit data to v, unless v leaves no choice.
func (pc *placer) withImplicitData(s *service, t *cluster.Task, v volumeplace.Destination) volumeplace.Destination {
	holder := implicitDataSource(pc.tx, s, t)
	if v.Node != "" || v.Wait != "" {
		return v
	}
	if holder == nil {
		v.Prefer = cmp.Or(v.Prefer, nodeOfBindMounts(pc.tx, s, t))
		return v
	}
	n := pc.tx.nodes[holder.NodeID]
	if n.restarting() && pc.tx.now.Before(graceEnd(pc.tx, t, holder)) {
		v.Wait = waitReason(n, "the data in "+holder.Labels[replicadata.LabelPaths])
		return v
	}
	// If other nodes reject the replica too, the cause is not on this one.
	onlyNodeThatRejects := slices.Equal(rejectingNodes(pc.tx, t), []string{holder.NodeID})
	if !n.keepsTasks() {
		return v
	}
	if onlyNodeThatRejects && !holder.Running() { // an update alone is no reason to lose the data
		return v
	}
	v.Prefer = n.id
	if pc.isBrieflyBlocked(s, t, n) && pc.tx.now.Before(graceEnd(pc.tx, t, holder)) {
		v.Wait = waitReason(n, "the data in "+holder.Labels[replicadata.LabelPaths])
	}
	return v
}

// nodeOfBindMounts returns the node on which the task before t may have written to a bind mount, "" if there is none.
// That matters for replicas that no placement group pins.
func nodeOfBindMounts(tx *draft, s *service, t *cluster.Task) string {
	isWritable := func(m mount.Mount) bool {
		if m.Type != mount.TypeBind || m.ReadOnly {
			return false
		}
		return !cluster.IsProjectMount(m) && !cluster.MountsDockerSocket(m)
	}
	c := t.Spec.ContainerSpec
	if s.mode != replicated || c == nil || !slices.ContainsFunc(c.Mounts, isWritable) {
		return ""
	}
	old := tx.snap.Task(t.Replaces)
	if old == nil || len(rejectingNodes(tx, t)) > 0 || !replicadata.Kept(tx.snap, s.obj) {
		return ""
	}
	return old.NodeID
}

// returnsToImplicitData reports whether the node has implicit data that the task should take over.
func returnsToImplicitData(tx *draft, t *cluster.Task, node string) bool {
	s := tx.services[t.ServiceID]
	if s == nil {
		return false
	}
	holder := implicitDataSource(tx, s, t)
	return holder != nil && holder.NodeID == node
}

// waitReason says why a task waits for a node that has some data.
func waitReason(n *node, data string) string {
	grace, why := implicitDataGrace, "the previous task is still stopping"
	switch {
	case n.restarting():
		grace, why = rebootGrace, "it is rebooting, or its daemon is stopped; to start without the data, drain the node"
	case n.obj.EngineGone():
		why = "its Docker Engine is unavailable"
	}
	return fmt.Sprintf("waiting up to %s for node %s, which has %s: %s", grace, hostname(n), data, why)
}

// isBrieflyBlocked reports whether a node that is up cannot take the task now, but probably soon.
func (pc *placer) isBrieflyBlocked(s *service, t *cluster.Task, n *node) bool {
	if n.obj.EngineGone() {
		return true
	}
	stopping := func(old *cluster.Task) bool {
		old = pc.tx.planned(old)
		return isStoppingOn(old, n) && competeOnNode(t, old)
	}
	return slices.ContainsFunc(pc.tx.tasksOf(s, t.Slot, nil), stopping)
}

// graceEnd returns when t stops waiting for the node of holder.
func graceEnd(tx *draft, t, holder *cluster.Task) time.Time {
	n, created := tx.nodes[holder.NodeID], cmp.Or(t.CreatedAt, tx.now)
	if n.restarting() {
		return tx.clampTime(n.obj.DownSince).Add(rebootGrace)
	}
	events := []time.Time{created, statusTime(holder)}
	if !n.lost() { // a node that has just returned has yet to report that its tasks have ended
		events = append(events, earlier(n.obj.UpdatedAt, created.Add(rebootGrace)))
	}
	return tx.clampTime(slices.MaxFunc(events, time.Time.Compare)).Add(implicitDataGrace)
}

// reconcileImplicitData ends the wait for a node in time, and marks the data that a replica has left behind as stale.
func reconcileImplicitData(tx *draft, sl *slot) {
	holder := implicitDataHolder(tx, sl.service, sl.tasks)
	if holder == nil {
		return
	}
	if i := slices.IndexFunc(sl.tasks, unassigned); i >= 0 {
		if end := graceEnd(tx, sl.tasks[i], holder); tx.now.Before(end) {
			sl.wakeAt(end)
		}
		tx.retryPending(sl.service)
	}
	if !slices.ContainsFunc(sl.tasks, (*cluster.Task).Running) {
		return
	}
	for _, t := range sl.tasks {
		staysThere := func(o *cluster.Task) bool { return o.Wanted() && o.NodeID == t.NodeID }
		if replicadata.Holds(t) && !slices.ContainsFunc(sl.tasks, staysThere) {
			markStale(tx, sl, t.NodeID)
			tx.recordFor(Forget, sl.service, t.ID,
				"the replica runs on another node, so its data in "+t.Labels[replicadata.LabelPaths]+" is deleted")
		}
	}
}

// markStale marks all tasks of a slot on a node, because any of them would make the node keep the data.
func markStale(tx *draft, sl *slot, nodeID string) {
	for i, t := range sl.tasks {
		if t.NodeID == nodeID && !replicadata.Stale(t) {
			p := tx.patchOf(t)
			p.task.Labels, p.whole = relabeled(t.Labels, replicadata.LabelPaths, replicadata.LabelStale, "true"), true
			sl.tasks[i] = p.task
		}
	}
}

// implicitDataRecord returns the task that must stay in the history until the replica runs again, or nil. A node
// deletes the data with the last task of the slot.
func implicitDataRecord(tx *draft, sl *slot) *cluster.Task {
	if slices.ContainsFunc(sl.tasks, (*cluster.Task).Running) {
		return nil
	}
	return implicitDataHolder(tx, sl.service, sl.tasks)
}

// implicitDataPaths returns where the running replicas of a service keep implicit data, "" if they keep none.
func implicitDataPaths(snap *cluster.Snapshot, s *cluster.Service) string {
	if replicadata.Kept(snap, s) {
		for t := range snap.TasksOfService(s.ID) {
			if t.Running() && replicadata.Holds(t) {
				return t.Labels[replicadata.LabelPaths]
			}
		}
	}
	return ""
}
