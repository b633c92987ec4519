package volumeplace

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// A replica's home is the node that has its volumes. Each task passes the home on to the next task of its slot in a
// label, so that the replica returns to its data.

// Stays reports whether the tasks of a service go where their named volumes are. See also [Pinned].
func Stays(s *cluster.Service) bool {
	if isGlobal(&s.Spec) {
		return false
	}
	return First(s.Spec.TaskTemplate.ContainerSpec) != "" && settings.StayWithVolumes.Bool(s.Spec.Labels)
}

// Home returns the node on which the task has or expects its data, "" if there is none.
func Home(t *cluster.Task) string {
	if t.NodeID != "" && !neverRan(t) && HasVolumes(t) {
		return t.NodeID
	}
	return t.Labels[cluster.LabelVolumeNode]
}

// neverRan reports whether its node has rejected the task. A task that was evicted may have run for long.
func neverRan(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateRejected && statuscode.CauseOf(t) != cluster.CauseEvicted
}

// lacksData reports whether the task waits because its data has gone, with its node or from it.
func lacksData(t *cluster.Task) bool {
	cause := statuscode.CauseOf(t)
	return cause == cluster.CauseVolumeLost || cause == cluster.CauseVolumeMissing
}

// Record returns the one of a slot's tasks that knows where the slot's data is, nil if none does.
func Record(slot []*cluster.Task) (record *cluster.Task) {
	rank := func(t *cluster.Task) int {
		switch {
		case t.Running():
			return 3
		case t.Wanted():
			return 2
		case t.DesiredState != swarm.TaskStateRemove:
			return 1
		}
		return 0
	}
	for _, t := range slot {
		if !knowsOfData(t) {
			continue
		}
		if record == nil || cmp.Or(rank(t)-rank(record), wallclock.CompareTasks(&t.Task, &record.Task)) > 0 {
			record = t
		}
	}
	return record
}

// knowsOfData reports whether the task says where its slot's data is, or that the data was given up or is gone.
func knowsOfData(t *cluster.Task) bool { return Home(t) != "" || gaveUp(t) || lacksData(t) }

// Next returns the task that a service would create in a slot now.
func Next(snap *cluster.Snapshot, s *cluster.Service, slot int) *cluster.Task {
	t := Sample(s, slot)
	if !isGlobal(&s.Spec) {
		Inherit(snap, s, t, slices.Collect(snap.TasksOfSlot(s.ID, slot)))
	}
	return t
}

// Inherit gives an unassigned task the replica volumes and the home of a slot that has these tasks. It may be repeated.
func Inherit(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, slot []*cluster.Task) {
	if holder := replicadata.Holder(snap, s, slot); holder != nil {
		replicadata.PassOn(holder, t, slot)
	}
	if !HasVolumes(t) {
		return
	}
	if labels := Labels(snap, s, t, slot); t.Labels == nil {
		t.Labels = labels
	} else {
		t.Labels = maps.Clone(t.Labels)
		maps.Copy(t.Labels, labels)
	}
}

// Labels returns the labels for a new task of a slot that has these tasks. They name the node that has the slot's data.
func Labels(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, slot []*cluster.Task) map[string]string {
	record := Record(slot)
	if record == nil {
		return nil
	}
	home := Home(record)
	if holder := replicadata.Holder(snap, s, slot); holder != nil && home != "" && !Stays(s) {
		home = replicadata.Home(holder)
	}
	if labels := givenUpLabels(snap, s, record); labels != nil {
		return labels
	}
	switch {
	case !Stays(s) && !replicadata.Holds(t):
		if home == "" || !slices.ContainsFunc(Names(t, nil), func(name string) bool { return snap.Volume(name) != nil }) {
			return nil // only a volume that users move takes such a replica along
		}
	case home == "" && !gaveUp(record):
		return nil
	}
	return map[string]string{cluster.LabelVolumeNode: home}
}

func constraintsOf(spec *swarm.TaskSpec) []string {
	if spec.Placement == nil {
		return nil
	}
	return spec.Placement.Constraints
}
