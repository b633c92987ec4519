package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// Replica volumes are a replica's anonymous volumes and writable uploaded files (package replicadata). Where they pin
// it, volumes.go applies. Otherwise the replica prefers their node, and waits briefly for it, but can start without
// them elsewhere. The holder is the task that says where they are.

// How long a replica that is not pinned waits for its node. It never waits for one that has failed or is drained.
const (
	// replicaDataGrace is for a node that is up, but whose engine is restarting or still stopping the previous task.
	replicaDataGrace = 30 * time.Second
	// rebootGrace is for a node whose daemon has stopped, as in a reboot. A server's firmware alone can take minutes.
	rebootGrace = 5 * time.Minute
)

func (s *service) inStack() bool { return s.obj.Spec.Labels[cluster.LabelStack] != "" }

// holderFor returns the task whose replica volumes t should get, nil if there is none or t has no choice.
func holderFor(tx *draft, s *service, t *cluster.Task) *cluster.Task {
	if s.mode != replicated || !s.inStack() {
		return nil
	}
	return replicadata.Holder(tx.snap, s.obj, tx.tasksOf(s, t.Slot, nil))
}

// dataPaths returns where a task has written data.
func dataPaths(snap *cluster.Snapshot, t *cluster.Task) string {
	return pathsOf(snap, t, replicadata.Volume.HasData)
}

// possibleDataPaths includes unwritten volumes, because some programs, such as Redis, save their data when they stop.
func possibleDataPaths(snap *cluster.Snapshot, t *cluster.Task) string {
	return pathsOf(snap, t, func(v replicadata.Volume) bool { return !v.Config })
}

// pathsOf lists the task's replica volumes that match.
// Stored by 0.7: tasks that list no writes, so there all match.
func pathsOf(snap *cluster.Snapshot, t *cluster.Task, matches func(replicadata.Volume) bool) string {
	var paths []string
	for _, v := range replicadata.Volumes(t) {
		if matches(v) || !replicadata.AreNamedOn(snap.Node(replicadata.Home(t))) {
			paths = append(paths, v.Target)
		}
	}
	return strings.Join(paths, ", ")
}

func isWorthWaitingFor(snap *cluster.Snapshot, holder *cluster.Task) bool {
	return dataPaths(snap, holder) != ""
}

// withReplicaVolumes adds a preference for the node with the task's replica volumes to v, unless v leaves no choice.
func (pc *placer) withReplicaVolumes(s *service, t *cluster.Task, v volumeplace.Destination) volumeplace.Destination {
	if old := lastWriter(pc.tx, s); old != nil && v.Node != old.NodeID && v.Wait == "" {
		why := fmt.Sprintf("a task of %s is still stopping on node %s, and may save data in %s",
			old.ServiceAnnotations.Name, hostname(pc.tx.nodes[old.NodeID]), possibleDataPaths(pc.tx.snap, old))
		return volumeplace.Destination{Wait: why, Cause: cluster.CauseVolumeMoving}
	}
	if v.Node != "" || v.Wait != "" {
		return v
	}
	holder := holderFor(pc.tx, s, t)
	if holder == nil {
		v.Prefer = cmp.Or(v.Prefer, nodeOfBindMounts(pc.tx, s, t))
		return v
	}
	n := pc.tx.nodes[replicadata.NodeOf(pc.tx.snap, holder)]
	mayWait := isWorthWaitingFor(pc.tx.snap, t) && pc.tx.now.Before(graceEnd(pc.tx, t, holder))
	// The daemon may have stopped before a single replica has saved its data, as Redis does when it stops.
	mayHaveSaved := replicadata.Waits(pc.tx.snap, s.obj) && possibleDataPaths(pc.tx.snap, t) != ""
	if n.restarting() && (mayWait || mayHaveSaved && pc.tx.now.Before(graceEnd(pc.tx, t, holder))) {
		v.Wait = waitReason(n, "the data in "+possibleDataPaths(pc.tx.snap, t))
		return v
	}
	if !n.keepsTasks() {
		return v
	}
	// If other nodes reject the replica too, the cause is not on this one.
	onlyNodeThatRejects := slices.Equal(rejectingNodes(pc.tx, t), []string{n.id})
	if onlyNodeThatRejects && !holder.Running() { // an update alone is no reason to leave the data
		return v
	}
	v.Prefer = n.id // also if nothing is written yet: some programs save their data only when they stop
	if pc.isBrieflyBlocked(s, t, n) && mayWait {
		v.Wait = waitReason(n, "the data in "+dataPaths(pc.tx.snap, t))
	}
	return v
}

// lastWriter returns a task that is stopping on a drained node, and would pin s or its placement group there by writing
// now. It returns nil if there is none, or if the task's replacement no longer waits for it (stopwait.go).
func lastWriter(tx *draft, s *service) *cluster.Task {
	members := []*cluster.Service{s.obj}
	if s.inGroup() {
		members = tx.volumes.Members(tx.snap, s.group.GroupID)
	}
	mayWrite := func(t *cluster.Task) bool {
		n := tx.nodes[t.NodeID]
		isDrained := !n.lost() && !n.keepsTasks()
		return isDrained && isStoppingOn(t, n) && possibleDataPaths(tx.snap, t) != ""
	}
	isReleased := func(t *cluster.Task) bool { return t.DesiredState == swarm.TaskStateRunning }
	for _, member := range members {
		if !replicadata.Waits(tx.snap, member) {
			continue
		}
		tasks := plannedTasks(tx, []*cluster.Service{member})
		if i := slices.IndexFunc(tasks, mayWrite); i >= 0 && !slices.ContainsFunc(tasks, isReleased) {
			return tasks[i]
		}
	}
	return nil
}

// assignReplicaVolumes returns t with the replica volumes that it gets on a node. s may be nil.
func assignReplicaVolumes(tx *draft, s *service, t *cluster.Task, node string) *cluster.Task {
	next := *t
	next.Labels = volumeplace.WithoutGivenUp(labelsWithHostname(tx, s, t))
	if s == nil || !replicadata.Kept(tx.snap, s.obj) {
		if replicadata.Holds(t) { // the service has opted out while the task was waiting
			next.Labels = replicadata.WithPaths(next.Labels, nil, nil)
		}
		return tx.setReplicaVolumes(t, &next)
	}
	slot := replicadata.SlotOf(tx.snap, s.obj, t.Slot, node)
	if s.mode == replicated {
		replicadata.Assign(tx.snap, s.obj, &next, slot, node)
	} else if h := replicadata.Holder(tx.snap, s.obj, slot); h != nil {
		replicadata.PassOn(h, &next, slot)
	}
	return tx.setReplicaVolumes(t, &next)
}

// labelsWithHostname returns the labels of t with its replica's host name. s may be nil. A task gets it when it is
// created, before the history is pruned, or else when it is assigned, as after a late report or an upgrade.
func labelsWithHostname(tx *draft, s *service, t *cluster.Task) map[string]string {
	if s == nil || s.mode != replicated || !s.inStack() || t.OneOff != nil {
		return t.Labels
	}
	return replicadata.WithHostname(t.Labels, replicadata.NextHostname(tx.snap, s.obj, t, tx.tasksOf(s, t.Slot, nil)))
}

// setReplicaVolumes gives t the labels and the DataID of next.
func (tx *draft) setReplicaVolumes(t, next *cluster.Task) *cluster.Task {
	if t.DataID != next.DataID || !maps.Equal(t.Labels, next.Labels) {
		t = tx.rewrite(t)
		t.DataID, t.Labels = next.DataID, next.Labels
	}
	return t
}

// mayWriteToHost reports whether a task has a writable bind mount.
func mayWriteToHost(t *cluster.Task) bool {
	isWritable := func(m mount.Mount) bool {
		if m.Type != mount.TypeBind || m.ReadOnly {
			return false
		}
		return !cluster.IsProjectMount(m) && !cluster.MountsDockerSocket(m)
	}
	c := t.Spec.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, isWritable)
}

// nodeOfBindMounts returns the node on which the task before t may have written to a bind mount, "" if there is none.
// That matters for replicas that no placement group pins.
func nodeOfBindMounts(tx *draft, s *service, t *cluster.Task) string {
	if s.mode != replicated || !mayWriteToHost(t) {
		return ""
	}
	old := tx.snap.Task(t.Replaces)
	if old == nil || len(rejectingNodes(tx, t)) > 0 || !replicadata.Kept(tx.snap, s.obj) {
		return ""
	}
	return old.NodeID
}

// returnsToReplicaVolumes reports whether the node has the replica volumes that the task should get.
func returnsToReplicaVolumes(tx *draft, t *cluster.Task, node string) bool {
	s := tx.services[t.ServiceID]
	if s == nil {
		return false
	}
	holder := holderFor(tx, s, t)
	return holder != nil && replicadata.NodeOf(tx.snap, holder) == node
}

// waitReason says why a task waits for a node that has some data.
func waitReason(n *node, data string) string {
	grace, why := replicaDataGrace, "the previous task is still stopping"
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
	n, created := tx.nodes[replicadata.NodeOf(tx.snap, holder)], cmp.Or(t.CreatedAt, tx.now)
	if n.restarting() {
		return tx.clampTime(n.obj.DownSince).Add(rebootGrace)
	}
	events := []time.Time{created}
	for old := range tx.snap.TasksOfSlot(holder.ServiceID, holder.Slot) {
		if old.NodeID != "" && replicadata.Holds(old) {
			events = append(events, statusTime(old))
		}
	}
	if !n.lost() { // a node that has just returned has yet to report that its tasks have ended
		events = append(events, earlier(n.obj.UpdatedAt, created.Add(rebootGrace)))
	}
	return tx.clampTime(slices.MaxFunc(events, time.Time.Compare)).Add(replicaDataGrace)
}

// reconcileReplicaVolumes tells pending tasks what was reported since their creation, ends their wait for a node in
// time, and marks the tasks on the nodes that the replica has left.
func reconcileReplicaVolumes(tx *draft, sl *slot) {
	if sl.mode != replicated || !sl.inStack() {
		return
	}
	stored := tx.tasksOf(sl.service, sl.num, nil)
	holder := replicadata.Holder(tx.snap, sl.obj, stored)
	if holder == nil {
		return
	}
	for i, t := range sl.tasks {
		if !unassigned(t) {
			continue
		}
		next := *t
		volumeplace.Inherit(tx.snap, sl.obj, &next, stored)
		sl.tasks[i] = tx.setReplicaVolumes(t, &next)
		if end := graceEnd(tx, t, holder); tx.now.Before(end) {
			sl.wakeAt(end)
		}
		tx.retryPending(sl.service)
	}
	if !slices.ContainsFunc(sl.tasks, (*cluster.Task).Running) {
		return
	}
	for _, t := range sl.tasks {
		home := replicadata.Home(t)
		staysThere := func(o *cluster.Task) bool { return o.Wanted() && replicadata.Home(o) == home }
		if replicadata.Holds(t) && !slices.ContainsFunc(sl.tasks, staysThere) {
			markStaleOn(tx, sl, home)
			tx.recordFor(Forget, sl.service, t.ID, "the replica runs on another node, so what this task had in "+
				t.Labels[replicadata.LabelPaths]+" is outdated")
		}
	}
}

// markStaleOn marks all tasks of a slot on a node, because any of them would lead back to that data.
func markStaleOn(tx *draft, sl *slot, node string) {
	for i, t := range sl.tasks {
		if replicadata.Home(t) == node && !replicadata.Stale(t) {
			sl.tasks[i] = markStale(tx, t)
		}
	}
}

func markStale(tx *draft, t *cluster.Task) *cluster.Task {
	t = tx.rewrite(t)
	t.Labels = replicadata.WithPaths(t.Labels, nil, nil)
	t.Labels[replicadata.LabelStale] = "true"
	return t
}

// leaveReplicaVolumes is for the stored tasks of one of several replicas that is scaled away. A later replica in its
// slot starts afresh.
func leaveReplicaVolumes(tx *draft, stored []*cluster.Task) {
	for _, t := range stored {
		if t = tx.planned(t); t != nil && replicadata.Holds(t) {
			markStale(tx, t)
		}
	}
}

// markSingle gives [replicadata.LabelWasSingle] to a service's only replica. Slot 1 comes first without it.
func markSingle(tx *draft, s *service) {
	isSingle := s.replicas() == 1 && s.occupied.Len() == 1
	if !isSingle || s.occupied.Has(1) {
		return
	}
	for t := range tx.snap.TasksOfService(s.id) {
		if t = tx.planned(t); t != nil && t.Wanted() && replicadata.Holds(t) && !replicadata.WasSingle(t) {
			t = tx.rewrite(t)
			t.Labels = maps.Clone(t.Labels)
			t.Labels[replicadata.LabelWasSingle] = "true"
		}
	}
}

// endedHolder returns the task that must stay in the history until the replica runs again, or nil.
func endedHolder(tx *draft, sl *slot) *cluster.Task {
	if slices.ContainsFunc(sl.tasks, (*cluster.Task).Running) {
		return nil
	}
	return replicadata.Holder(tx.snap, sl.obj, slices.DeleteFunc(slices.Clone(sl.tasks), (*cluster.Task).Wanted))
}

// replicaDataPaths returns where the running replicas of a service may have data in replica volumes, or "".
func replicaDataPaths(snap *cluster.Snapshot, s *cluster.Service) string {
	if !replicadata.Kept(snap, s) {
		return ""
	}
	for t := range snap.TasksOfService(s.ID) {
		if paths := possibleDataPaths(snap, t); t.Running() && paths != "" {
			return paths
		}
	}
	return ""
}
