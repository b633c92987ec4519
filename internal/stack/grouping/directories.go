package grouping

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file finds the nodes that have a service's data in bind-mounted host directories, so that its placement group
// (services that share one node) goes to that data. A member is a service that may join such a group, and m.was is its
// current group. Of a directory's nodes, Filled are those where it is not known to be empty, and Silent those that did
// not respond.

// location says where a member may take one of its host directories from.
type location struct {
	path string
	// used has the nodes on which the service has its data. If it has none yet, it may have any of the choices.
	used, choices []string
	// isFixed is set if all replicas of the service need the same node.
	isFixed bool
	// others have files in the directory, or do not respond.
	others []string
}

// locate finds a member's data in a directory. It refuses to leave that data behind for an empty directory. shared
// has the nodes that suit all services with which it shares data.
func (a *assigner) locate(m *member, dir api.HostDirectory, shared []string) location {
	s := location{path: dir.Path, isFixed: dir.Only}
	eligible, pin := m.eligible, m.was.NodeOf(a.snap, dir.Path)
	moves := volumeplace.MovesOf(a.snap, stackOf(m.Service), dir.Path)
	isEmpty := slices.Contains(dir.Nodes, pin) && !slices.Contains(dir.Filled, pin)
	switch {
	case m.old == nil || !volumeplace.Binds(&m.old.Spec.TaskTemplate, dir.Path):
	case isEmpty && moves == nil && len(lastNodes(a.snap, m.old)) == 0: // it has never started, and may not fit there
	case slices.Contains(m.was.Directories, dir.Path):
		s.used, s.isFixed = []string{pin}, true
		if len(a.volumes.Members(a.snap, m.was.GroupID)) > 1 {
			eligible, dir.Filled = shared, intersect(dir.Filled, shared)
		}
	default:
		for _, node := range lastNodes(a.snap, m.old) {
			if node = moves.Follow(node); !slices.Contains(s.used, node) {
				s.used = append(s.used, node)
			}
		}
	}
	hasLeft := len(s.used) == 1 && !slices.Contains(eligible, s.used[0])
	switch {
	case len(s.used) == 0 && len(dir.Filled) > 0:
		s.choices, s.others = dir.Filled, slices.Concat(dir.Filled, dir.Silent)
	case len(s.used) == 0:
		s.choices, s.others = dir.Nodes, dir.Silent
	case hasLeft && len(dir.Filled) == 1:
		a.warn(m, "continues with the files in %s on %s; its data on %s stays behind",
			dir.Path, a.names(dir.Filled), a.names(s.used))
		s.used = dir.Filled
	case hasLeft && len(dir.Filled) > 1:
		a.refuse(m.name(), "cannot use its data in %s on %s any more, and each of %s has files there; choose one with "+
			"the constraint node.hostname==NODE", dir.Path, a.names(s.used), a.names(dir.Filled))
	case hasLeft:
		a.refuse(m.name(), "its data is in %s on %s, which was removed or does not meet the constraints; copy the "+
			"directory to one node that does, or use 'miniswarm volume move' before you change the constraints; "+
			"to start without the data, run 'miniswarm service rm %s' first",
			dir.Path, a.names(s.used), m.name())
	}
	return s
}

// lastNodes returns the nodes on which the replicas of a service have started last.
func lastNodes(snap *cluster.Snapshot, s *cluster.Service) (nodes []string) {
	last := make(map[int]*cluster.Task)
	for t := range snap.TasksOfService(s.ID) {
		if hasStarted(t) && supersedes(t, last[t.Slot]) {
			last[t.Slot] = t
		}
	}
	for _, t := range last {
		nodes = append(nodes, t.NodeID)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// hasStarted reports whether the task runs or has had a container.
func hasStarted(t *cluster.Task) bool {
	if t.Running() {
		return true
	}
	return t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
}

// supersedes reports whether t counts as later than another task of its slot, which may be nil. A running task counts
// as the latest, whatever its age.
func supersedes(t, other *cluster.Task) bool {
	if other == nil || t.Running() {
		return true
	}
	return !other.Running() && wallclock.CompareTasks(&t.Task, &other.Task) > 0
}
