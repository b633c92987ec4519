package replicadata

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// A replica volume is left behind when no task refers to it any more. Nothing has to record that, so it holds whatever
// the reason was: a failover, another mount, scaling down, or the removal of the service.

const (
	// Retention is how long the outdated volumes of a removed service, or of one of several replicas, are kept.
	Retention = 7 * 24 * time.Hour
	// MaxExpiring is how many of those are kept for one slot and path.
	MaxExpiring = 3
)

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

// Expiry returns when an outdated volume is deleted, or the zero time for never. The leader stores the first result, so
// scaling a service up does not endanger what its single replica has left behind.
func Expiry(snap *cluster.Snapshot, name, node string, now time.Time) time.Time {
	owner, ok := Parse(name)
	if !ok || IsAdopted(snap, name) {
		return time.Time{}
	}
	var stored time.Time
	var isStored bool
	if v := snap.Volume(name); v != nil {
		stored, isStored = v.Expires[node]
	}
	switch s := owner.In(snap); {
	case !stored.IsZero():
		return stored
	case s == nil, !isStored && isOneOfSeveral(snap, s, owner.Slot):
		return now.Add(Retention)
	}
	return time.Time{}
}

func isOneOfSeveral(snap *cluster.Snapshot, s *cluster.Service, slot int) bool {
	hasSeveral := func(spec *swarm.ServiceSpec) bool {
		return spec != nil && spec.Mode.Replicated != nil && !IsSingle(&cluster.Service{Service: swarm.Service{Spec: *spec}})
	}
	if hasSeveral(&s.Spec) {
		return true
	}
	isScaledAway := !slices.ContainsFunc(slices.Collect(snap.TasksOfSlot(s.ID, slot)), func(t *cluster.Task) bool {
		return t.DesiredState != swarm.TaskStateRemove || Holds(t)
	})
	return isScaledAway && (slot > 1 || hasSeveral(s.PreviousSpec))
}

// RemovalWarning says what becomes of the data of a service's tasks when it is removed. It is "" if they have none.
func RemovalWarning(service string, tasks []swarm.Task) string {
	for _, t := range tasks {
		if paths := t.Labels[LabelWritten]; paths != "" {
			return fmt.Sprintf("What %s wrote to %s is deleted 7 days after the service's removal, and a new deployment "+
				"starts without it. 'miniswarm doctor' then says how to keep it.", service, paths)
		}
	}
	return ""
}
