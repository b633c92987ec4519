package replicadata

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// A replica volume is left behind when no task refers to it any more. Nothing has to record that, so it holds whatever
// the reason was: a failover, another mount, scaling down, or the removal of the service.

// IsLeftBehind reports whether a volume on a node is a replica volume that no task will use again.
func IsLeftBehind(snap *cluster.Snapshot, name, node string) bool {
	owner, ok := Parse(name)
	if !ok {
		return false
	}
	if s := owner.In(snap); s != nil && isNeeded(snap, s, SlotOf(snap, s, owner.Slot, node), name, node) {
		return false
	}
	return !IsAdopted(snap, name)
}

func isNeeded(snap *cluster.Snapshot, s *cluster.Service, slot []*cluster.Task, name, node string) bool {
	var holder *cluster.Task
	if !slices.ContainsFunc(slot, (*cluster.Task).Running) {
		holder = Holder(snap, s, slot)
	}
	return slices.ContainsFunc(slot, func(t *cluster.Task) bool {
		isCurrent := t.Wanted() || t == holder
		if !isCurrent || !slices.ContainsFunc(Volumes(t), func(v Volume) bool { return v.Name == name }) {
			return false
		}
		// If the data is out of reach, a volume of that name on another node may be an import that replaces it.
		n := snap.Node(snap.Volume(name).Follow(Home(t)))
		isOutOfReach := n == nil || n.Status.State == swarm.NodeStateDown || n.LacksVolume(name) && !t.Running()
		return isOutOfReach || n.ID == node
	})
}

// IsAdopted reports whether a service mounts a replica volume by its name, or has done so.
func IsAdopted(snap *cluster.Snapshot, name string) bool {
	if v := snap.Volume(name); v != nil && v.Adopted {
		return true
	}
	for s := range snap.Services() {
		c := s.Spec.TaskTemplate.ContainerSpec
		if c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Source == name }) {
			return true
		}
	}
	return false
}

// HowLongKept explains the rule of expiry.go to users.
const HowLongKept = "what was ever a single replica's data is kept, and the rest is deleted after 7 days"

// RemovalWarning says what becomes of the data of a service's tasks when it is removed. It is "" if they have none.
func RemovalWarning(service string, tasks []swarm.Task) string {
	for _, t := range tasks {
		if paths := t.Labels[LabelWritten]; paths != "" {
			return fmt.Sprintf("A new deployment of %s starts without what it wrote to %s; %s. "+
				"'miniswarm doctor' says how to return to it.", service, paths, HowLongKept)
		}
	}
	return ""
}
