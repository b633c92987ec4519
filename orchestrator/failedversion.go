package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// These rules decide whether a version of a service has ever worked. The usual evidence is a task that has outlived the
// monitor period of the update (--update-monitor), the time in which a new task's exit counts as a failure. A task is
// Done if it has exited with 0 and is not meant to restart, like a migration.

// serverExited reports whether t, which has exited with 0, is a server that has quit instead of a one-time command: it
// replaced a running task, and no task of another spec version has completed in its slot.
func serverExited(tx *draft, sl *slot, t *cluster.Task) bool {
	old := tx.task(t.Replaces)
	if old == nil || old.SpecVersion == t.SpecVersion {
		return false
	}
	stopped := old.Status.State == swarm.TaskStateShutdown && stoppedFor(old, t)
	if !old.Running() && !stopped {
		return false
	}
	return !slices.ContainsFunc(sl.tasks, func(o *cluster.Task) bool {
		return Done(o) && sl.diffOf(o).different
	})
}

// servesOutdated reports whether a task of an earlier spec still runs and has to be replaced.
func (s *service) servesOutdated() bool { return s.outdated.Len()+s.dueToStop.Len() > s.idle.Len() }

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
		if !worked && !different {
			worked = hasWorked(snap, t, monitor, now)
		}
	}
	return !worked
}

// hasWorked reports whether a task shows that its spec works: it is [Done], or has outlived the monitor period.
func hasWorked(snap *cluster.Snapshot, t *cluster.Task, monitor time.Duration, now time.Time) bool {
	runsOn := t.Running() && wallclock.Age(statusTime(t), now) > monitor
	old := ifStoppedFor(snap.Task(t.Replaces), t)
	ranOn := cluster.Terminal(t.Status.State) && outcome.Outlived(t, old, monitor)
	return Done(t) || runsOn || ranOn
}
