package oneoff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file warns the user of "service run" if its one-off task may see other data than the service's replicas, or
// shares a volume with another writer.

// Warnings returns what a user must know about the data of a task that has got its node.
func Warnings(snap *cluster.Snapshot, t *cluster.Task) []string {
	all := []string{whoseData(snap, t), secondWriter(snap, t)}
	return slices.DeleteFunc(all, func(w string) bool { return w == "" })
}

// whoseData returns a warning if the task may have other data than the user expects.
func whoseData(snap *cluster.Snapshot, t *cluster.Task) string {
	writesToNode := func(m mount.Mount) bool {
		return volumeplace.IsLocal(m) || m.Type == mount.TypeBind && !m.ReadOnly && !cluster.IsProjectMount(m)
	}
	svc := snap.Service(t.Owner())
	if svc == nil || !slices.ContainsFunc(t.Spec.ContainerSpec.Mounts, writesToNode) {
		return ""
	}
	node, replicated := snap.NodeName(t.NodeID), svc.Spec.Mode.Replicated
	switch {
	case !withReplica(snap, t):
		return fmt.Sprintf("the task runs on node %s, which is not known to have the data of %s; "+
			"its volumes and bind mounts there may be empty or have other data", node, svc.Spec.Name)
	case svc.Spec.Mode.Global != nil || svc.Spec.Mode.GlobalJob != nil:
		return fmt.Sprintf("the task has the data on node %s only; each node of %s has its own", node, svc.Spec.Name)
	case replicated != nil && replicated.Replicas != nil && *replicated.Replicas > 1:
		return fmt.Sprintf("the task has the data of replica %s.%d on node %s; other replicas may have their own",
			svc.Spec.Name, t.Slot, node)
	}
	return ""
}

// withReplica reports whether the task is where the replica of its slot is, or has left its data.
func withReplica(snap *cluster.Snapshot, t *cluster.Task) bool {
	var home string
	var since time.Time
	for r := range snap.TasksOfSlot(t.Owner(), t.Slot) {
		if r.Live() && r.NodeID == t.NodeID {
			return true
		}
		if node := cmp.Or(volumeplace.Home(r), r.NodeID); node != "" && !r.CreatedAt.Before(since) {
			home, since = node, r.CreatedAt
		}
	}
	return home == t.NodeID || slices.ContainsFunc(volumeplace.Names(t, nil), func(name string) bool {
		return snap.Volume(name).Follow(home) == t.NodeID
	})
}

// secondWriter returns a warning if another task on the node may write to one of the task's volumes.
func secondWriter(snap *cluster.Snapshot, t *cluster.Task) string {
	n := snap.Node(t.NodeID)
	own := volumeplace.Names(t, n)
	for other := range snap.TasksOfNode(t.NodeID) {
		if other.ID == t.ID || !other.Live() || other.Spec.ContainerSpec == nil {
			continue
		}
		who := "replica " + other.ServiceAnnotations.Name + "." + other.SlotName()
		if other.OneOff != nil {
			who = "one-off task " + other.ID
		}
		writer, c := *other, *other.Spec.ContainerSpec
		c.Mounts = slices.DeleteFunc(slices.Clone(c.Mounts), func(m mount.Mount) bool { return m.ReadOnly })
		writer.Spec.ContainerSpec = &c
		isReadOnly := func(h cluster.HostData) bool { return h.ReadOnly }
		writer.HostData = slices.DeleteFunc(slices.Clone(other.HostData), isReadOnly)
		notOwn := func(name string) bool { return !slices.Contains(own, name) }
		if shared := slices.DeleteFunc(volumeplace.Names(&writer, n), notOwn); len(shared) > 0 {
			return fmt.Sprintf("%s can write to volume %s, which this task uses too; "+
				"stop it first if the data allows only one program at a time", who, strings.Join(shared, " and "))
		}
	}
	return ""
}
