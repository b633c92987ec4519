package releases

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file decides whether a release's version of a service is a migration or a worker. A rollback must restore a
// worker, but must not run a migration again.

// longestMigration is how long after its deployment a version may still be a migration. Without a limit, the crash of a
// worker that had once completed would fail the releases of months.
const longestMigration = 24 * time.Hour

type role int

const (
	roleWorker role = iota
	// roleAmbiguous is for a version that has not exited within its ready timeout, although the previous one has
	// completed. It is either a long migration, or the fix for a worker that quit by mistake.
	roleAmbiguous
	roleMigration
)

// roleIn returns the role of a service's version in r.
func (s *Stack) roleIn(r *cluster.Release, name string) role {
	hasCompleted := func(other *cluster.Release) bool { return slices.Contains(other.Once, name) }
	if hasCompleted(r) {
		return roleMigration
	}
	// The leader asks every second, so the comparisons of specs come last.
	spec := specNamed(r.Services, name)
	if spec == nil || !outcome.CanComplete(spec) || !slices.ContainsFunc(s.history, hasCompleted) {
		return roleWorker
	}
	version := &cluster.Service{Service: swarm.Service{Spec: *spec}}
	isDeclared := func(other *cluster.Release) bool {
		return outcome.DependsOnExit(other, name) && hasVersion(other, version)
	}
	first := s.firstSuccess(r, version)
	// What a failed release has recorded outlasts the task history.
	isAssumed, isRetried := r.AssumedMigration == name, r.RetriedMigration == name
	switch {
	case slices.ContainsFunc(s.history, isDeclared):
		return roleMigration
	case !s.wasMigration(first, version):
		return roleWorker
	case !isAssumed && (isRetried || s.exitedInTime(first, version)):
		return roleMigration
	case wallclock.Age(first.CreatedAt, s.now) < longestMigration:
		return roleAmbiguous
	}
	return roleWorker
}

// firstSuccess returns the first release that succeeded during the run of r's version of a service, or else r.
func (s *Stack) firstSuccess(r *cluster.Release, version *cluster.Service) *cluster.Release {
	first := r
	for i := indexOf(s.history, r.ID) - 1; i >= 0 && isUnfinished(s.history[i], version); i-- {
		if s.history[i].State == cluster.ReleaseSucceeded {
			first = s.history[i]
		}
	}
	return first
}

// wasMigration returns what [outcome.IsMigration] reported when r began.
func (s *Stack) wasMigration(r *cluster.Release, svc *cluster.Service) bool {
	return outcome.CanComplete(&svc.Spec) && outcome.CompletesIn(s.history[:indexOf(s.history, r.ID)+1], svc)
}

// exitedInTime reports whether a task of the version that r deployed has ended, and none has outlasted the ready
// timeout.
func (s *Stack) exitedInTime(r *cluster.Release, version *cluster.Service) (exited bool) {
	svc := s.snap.ServiceNamed(version.Spec.Name)
	if svc == nil {
		return false
	}
	givenUp, timeout := orchestrator.EndedReplicas(s.snap, svc).GivenUp, outcome.StartTimeout(version)
	for t := range s.snap.TasksOfService(svc.ID) {
		if different, _ := t.Differs(version); different {
			continue
		}
		state, end := t.Status.State, s.now
		if cluster.Terminal(state) {
			end = tasktime.Reported(t)
		}
		if end.Sub(t.CreatedAt) >= timeout {
			return false
		}
		hasEnded := state == swarm.TaskStateComplete || state == swarm.TaskStateFailed || slices.Contains(givenUp, t)
		// A worker's crash loop may have pushed its long run out of the task history.
		isLateRestart := !t.StartAfter.IsZero() && t.CreatedAt.Sub(r.CreatedAt) >= timeout
		exited = exited || hasEnded && !isLateRestart
	}
	return exited
}

// isUnfinished reports whether a service has the version of r, and has not completed in r.
func isUnfinished(r *cluster.Release, svc *cluster.Service) bool {
	return !slices.Contains(r.Once, svc.Spec.Name) && hasVersion(r, svc)
}

func hasVersion(r *cluster.Release, svc *cluster.Service) bool {
	spec := specNamed(r.Services, svc.Spec.Name)
	return spec != nil && sameTasks(*spec, svc.Spec)
}
