package replicadata

import (
	"cmp"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file decides which replica volumes a slot's next task gets. The holder is the task that says so.

// SlotOf returns the tasks of a slot. That of a global service is a node.
func SlotOf(snap *cluster.Snapshot, s *cluster.Service, slot int, node string) []*cluster.Task {
	if s.Spec.Mode.Global == nil {
		return slices.Collect(snap.TasksOfSlot(s.ID, slot))
	}
	return slices.DeleteFunc(slices.Collect(snap.TasksOfNode(node)), func(t *cluster.Task) bool {
		return t.ServiceID != s.ID
	})
}

// Holder returns the one of a slot's tasks whose replica volumes the next task should get, nil if there is none.
func Holder(snap *cluster.Snapshot, s *cluster.Service, slot []*cluster.Task) (holder *cluster.Task) {
	for _, t := range slot {
		if !Holds(t) || Home(t) == "" {
			continue
		}
		if holder == nil || holdsBetter(snap, t, holder) {
			holder = t
		}
	}
	if holder == nil || !Kept(snap, s) {
		return nil
	}
	return holder
}

// holdsBetter compares two tasks. Of the same data, the latest knows best. A slot has two sets of data only until the
// replica is ready with the second. Until then it returns to the first, if that node is available.
func holdsBetter(snap *cluster.Snapshot, t, other *cluster.Task) bool {
	newer := wallclock.CompareTasks(&t.Task, &other.Task) > 0
	switch {
	case t.Running() != other.Running():
		return t.Running()
	case t.DataID == other.DataID && t.Wanted() != other.Wanted():
		return t.Wanted()
	case t.DataID == other.DataID:
		return newer
	case isAvailable(snap, t) != isAvailable(snap, other):
		return isAvailable(snap, t)
	}
	return !newer
}

func isAvailable(snap *cluster.Snapshot, t *cluster.Task) bool {
	n := snap.Node(NodeOf(snap, t))
	return n != nil && n.Status.State != swarm.NodeStateDown && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// Home returns the node on which a task has had or expects its replica volumes. They may have moved since.
func Home(t *cluster.Task) string { return cmp.Or(t.NodeID, t.Labels[cluster.LabelVolumeNode]) }

// NodeOf returns the node that has the task's replica volumes now.
func NodeOf(snap *cluster.Snapshot, t *cluster.Task) string {
	home := Home(t)
	for _, v := range Volumes(t) {
		if moved := snap.Volume(v.Name); moved.OutdatedOn(home) {
			return moved.Follow(home)
		}
	}
	return home
}

// PassOn gives t the holder's replica volumes, except where it mounts something else.
func PassOn(holder, t *cluster.Task, slot []*cluster.Task) {
	var paths, written []string
	for _, v := range Volumes(holder) {
		if !IsReplicaVolume(mountOf(&t.Spec, v.Target)) {
			continue
		}
		paths = append(paths, v.Target)
		// A task can report a write after its successor was created.
		hasWritten := func(o *cluster.Task) bool {
			return slices.ContainsFunc(Volumes(o), func(w Volume) bool { return w.Name == v.Name && w.Written })
		}
		if slices.ContainsFunc(slot, hasWritten) {
			written = append(written, v.Target)
		}
	}
	t.DataID, t.Labels = holder.DataID, WithPaths(t.Labels, paths, written)
	t.Labels[LabelOwner] = OwnerName(holder)
	if WasSingle(holder) && Holds(t) {
		t.Labels[LabelWasSingle] = "true"
	}
}

// mountOf returns the mount at a path, which is taken for a VOLUME of the image if the spec has none.
func mountOf(spec *swarm.TaskSpec, target string) mount.Mount {
	if c := spec.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			if path.Clean(m.Target) == target {
				return m
			}
		}
	}
	return mount.Mount{Type: mount.TypeVolume}
}

// Assign sets the DataID of a task that gets a node, and takes away the replica volumes that are not there.
func Assign(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, slot []*cluster.Task, node string) {
	holder := Holder(snap, s, slot)
	if holder != nil && isOn(snap, holder, node) {
		PassOn(holder, t, slot)
		return
	}
	if Holds(t) {
		t.Labels = WithPaths(t.Labels, nil, nil)
	}
	for _, o := range slot { // it may have data that its node has not reported yet
		isGone := Stale(o) || o.DesiredState == swarm.TaskStateRemove
		hasMoved := holder != nil && o.DataID == holder.DataID
		if o.NodeID == node && !isGone && !hasMoved {
			t.DataID = o.DataID
			return
		}
	}
	t.DataID = t.ID
}

// isOn reports whether a node has the holder's data. An import, or a machine that joins again, can bring it to a node
// without a move.
func isOn(snap *cluster.Snapshot, holder *cluster.Task, node string) bool {
	return NodeOf(snap, holder) == node || slices.ContainsFunc(Volumes(holder), func(v Volume) bool {
		_, has := snap.Node(node).Volume(v.Name)
		return has && !snap.Volume(v.Name).OutdatedOn(node)
	})
}
