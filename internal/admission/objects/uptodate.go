package objects

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/scheduler"
)

// IsUpToDate reports whether a task matches its service's current specification, so that no update replaces the task
// (swarm-semantics, 4.8). The progress bars of clients count only such tasks. Registry credentials do not matter, nor
// do placement constraints that the task's node meets.
//
// The tasks of a job are up to date if they belong to the current run. A replaced task that has not stopped is left
// out: its node may be down, and clients take the least advanced task of a slot for the state of the slot.
func IsUpToDate(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	if jobs.Is(svc.Spec.Mode) {
		return jobs.InCurrentRun(svc, t) && (t.Wanted() || !t.Live())
	}
	if svc = svc.ForSlot(t.Slot); t.SpecVersion == svc.SpecVersion {
		return true
	}
	different, placement := t.Differs(svc)
	if different || !placement || svc.Spec.TaskTemplate.Placement == nil {
		return !different
	}
	constraints, err := scheduler.ParseConstraints(svc.Spec.TaskTemplate.Placement.Constraints)
	n := snap.Node(t.NodeID)
	return err == nil && n != nil &&
		!slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) })
}
