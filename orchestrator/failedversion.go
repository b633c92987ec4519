package orchestrator

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// After a rollback no slot is down in which the version that has failed could be tried again. So it is tried beside a
// running task, whatever the order of the update is. Where two tasks must not overlap, the update is paused.

// lasted reports whether a task has outlived the monitor period for certain. before is the task that it replaces.
func lasted(t, before *cluster.Task, monitor time.Duration) bool {
	ended := cluster.Terminal(t.Status.State)
	if !ended || hasFailed(t) && !statuscode.Started.In(t.Status.Message) {
		return false
	}
	start := t.CreatedAt
	if t.StartAfter.After(start) {
		start = t.StartAfter
	}
	if before != nil && stoppedFor(before, t) {
		start = statusTime(before) // t had pulled its image by then
	}
	return statusTime(t).Sub(start) > monitor+tasktime.SlowStart // the store does not say when it began to run
}

// slotHistory has the tasks of a slot, newest first.
type slotHistory struct {
	tasks   []*cluster.Task
	task    func(id string) *cluster.Task
	diffOf  func(*cluster.Task) specDiff
	monitor time.Duration
}

func historyOf(tx *draft, sl *slot) slotHistory {
	return slotHistory{sl.tasks, tx.task, sl.diffOf, updateConfig(sl.service).Monitor}
}

// versionFailed reports whether the history shows that the present spec fails soon after its start. A rejected
// task shows nothing: no replica stops for one that cannot be created.
func (h slotHistory) versionFailed() bool {
	for _, t := range h.tasks {
		switch {
		case h.diffOf(t).different, t.Status.State == swarm.TaskStateRejected:
		case lasted(t, h.task(t.Replaces), h.monitor), h.recovered(t):
			return false
		case hasFailed(t) && statuscode.CauseOf(t) == cluster.CauseHealthOverdue: // it ended when it was replaced
			return true
		case usedAttempt(t, h.tasks) && (!Done(t) || h.endedServing(t)):
			return true
		}
	}
	return false
}

// recovered reports whether t followed the crash of a ready replica, and had been running for the monitor period when
// an update replaced it. Otherwise the update would have marked its task as a retry.
func (h slotHistory) recovered(t *cluster.Task) bool {
	crashed := h.task(t.Replaces)
	if crashed == nil || !followsFailure(t, crashed) || !statuscode.Started.In(crashed.Status.Message) {
		return false
	}
	return t.Status.State == swarm.TaskStateShutdown && slices.ContainsFunc(h.tasks, func(next *cluster.Task) bool {
		return next.Replaces == t.ID && h.diffOf(next).different && !restarted(next) && !isRetry(next) &&
			next.CreatedAt.Sub(t.StartAfter) >= h.monitor
	})
}

// endedServing reports whether a task that is done has taken the place of a running one, in a slot that has never
// completed with another spec. Then it is a server that has quit.
func (h slotHistory) endedServing(t *cluster.Task) bool {
	old := h.task(t.Replaces)
	if old == nil || old.SpecVersion == t.SpecVersion {
		return false
	}
	stopped := old.Status.State == swarm.TaskStateShutdown && stoppedFor(old, t)
	return (old.Running() || stopped) && !slices.ContainsFunc(h.tasks, func(o *cluster.Task) bool {
		return Done(o) && h.diffOf(o).different
	})
}

// NeedsForce reports whether an update of a service to spec would be held up unless it is forced, because that version
// has failed before. No task of that version runs then, so forcing restarts no further replica.
func NeedsForce(snap *cluster.Snapshot, old *cluster.Service, spec swarm.ServiceSpec) bool {
	next := *old
	next.Spec, next.UpdateStatus = spec, nil
	diffOf := func(t *cluster.Task) specDiff {
		different, _ := t.Differs(&next)
		return specDiff{different: different}
	}
	type slotKey struct {
		num  int
		node string
	}
	slots := make(map[slotKey][]*cluster.Task)
	for t := range snap.TasksOfService(old.ID) {
		if t.JobIteration != nil || t.Running() && !diffOf(t).different {
			return false
		}
		key := slotKey{num: t.Slot}
		if modeOf(old).perNode() {
			key.node = t.NodeID
		}
		slots[key] = append(slots[key], t)
	}
	mayServe := func(t *cluster.Task) bool { return t.Wanted() && diffOf(t).different }
	for _, tasks := range slots {
		newestFirst(tasks)
		h := slotHistory{tasks, snap.Task, diffOf, updateConfig(&service{obj: &next}).Monitor}
		if slices.ContainsFunc(tasks, mayServe) && h.versionFailed() {
			return true
		}
	}
	return false
}

// servesOutdated reports whether a task of an earlier spec still runs and has to be replaced.
func (s *service) servesOutdated() bool { return s.outdated.Len()+s.dueToStop.Len() > s.idle.Len() }

// guarded reports whether the slot's running task must not stop first, because the present spec has failed there and
// no other slot has it. A rollback is not held up, nor is an update that is to continue after failures.
func (s *service) guarded(num int) bool {
	return s.retries[num].versionFailed && s.steady.Len() == 0 && !s.startsFirst() && !s.rollingBack() &&
		updateConfig(s).FailureAction != swarm.UpdateFailureActionContinue
}

// mayOverlap reports whether two tasks of a slot can run at once without sharing files or the addresses of their node.
func mayOverlap(snap *cluster.Snapshot, s *service) bool {
	spec := &s.obj.Spec.TaskTemplate
	writable := func(m mount.Mount) bool { return !m.ReadOnly && m.Type != mount.TypeTmpfs && m.Source != "" }
	local := func(a swarm.NetworkAttachmentConfig) bool { n := snap.Network(a.Target); return n != nil && n.Local() }
	return spec.ContainerSpec != nil && !slices.ContainsFunc(spec.ContainerSpec.Mounts, writable) &&
		!slices.ContainsFunc(networks(spec, s.obj), local) && implicitDataPaths(snap, s.obj) == ""
}

// triedBeside reports whether next is a retry while old keeps running.
func triedBeside(tx *draft, s *service, next, old *cluster.Task) bool {
	return !waitsFor(next, old) && tx.outdated(s, old) && mayOverlap(tx.snap, s) && triesAgain(tx, next)
}

// whyNotTried says why an update to a version that has failed is paused.
func whyNotTried(s *service, obstacle string) string {
	return fmt.Sprintf("this version has failed before, and cannot be tried beside the running replica (%s); "+
		"to stop the replica and try it anyway, run 'miniswarm service update --force %s'", obstacle, s.obj.Spec.Name)
}

// NeverWorked reports whether the update to the service's present spec is paused, and the previous spec is still the
// last one that has worked: it has a running task, or no task of the present spec has outlived the monitor period.
func NeverWorked(snap *cluster.Snapshot, s *cluster.Service, now time.Time) bool {
	if updateState(s) != swarm.UpdateStatePaused || modeOf(s).job() {
		return false
	}
	if errorrate.Failed(s) || statuscode.UpdateOf(s).BrokeDomain {
		return true
	}
	monitor, worked := updateConfig(&service{obj: s}).Monitor, false
	for t := range snap.TasksOfService(s.ID) {
		different := diffSpec(t, s).different
		if different && t.Running() {
			return true
		}
		runsOn := t.Running() && wallclock.Age(statusTime(t), now) > monitor
		worked = worked || !different && (Done(t) || runsOn || lasted(t, snap.Task(t.Replaces), monitor))
	}
	return !worked
}
