package releases

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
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
	switch {
	case slices.ContainsFunc(s.history, isDeclared):
		return roleMigration
	case !s.wasMigration(first, version):
		return roleWorker
	case !s.mayHaveRunLong(version) && (r.AssumedMigration == name || s.hasExited(first, version)):
		return roleMigration
	case s.isRecent(first):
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

// hasExited reports whether the task history shows an exit of the version that r deployed.
func (s *Stack) hasExited(r *cluster.Release, version *cluster.Service) bool {
	svc := s.snap.ServiceNamed(version.Spec.Name)
	if svc == nil {
		return false
	}
	givenUp := orchestrator.EndedReplicas(s.snap, svc).GivenUp
	for t := range s.snap.TasksOfService(svc.ID) {
		state := t.Status.State
		hasEnded := state == swarm.TaskStateComplete || state == swarm.TaskStateFailed || slices.Contains(givenUp, t)
		inTime := t.ReportedAt().Sub(r.CreatedAt) < longestMigration
		if different, _ := t.Differs(version); !different && hasEnded && inTime {
			return true
		}
	}
	return false
}

// mayHaveRunLong reports whether a version may have outlasted its ready timeout.
func (s *Stack) mayHaveRunLong(version *cluster.Service) bool {
	isRecorded := slices.ContainsFunc(s.history, func(r *cluster.Release) bool {
		return slices.Contains(r.LongRunning, version.Spec.Name) && hasVersion(r, version)
	})
	return isRecorded || s.endedLate(version)
}

// endedLate reports whether a task of a version has ended more than its ready timeout after it was created.
func (s *Stack) endedLate(version *cluster.Service) bool {
	svc := s.snap.ServiceNamed(version.Spec.Name)
	if svc == nil {
		return false
	}
	for t := range s.snap.TasksOfService(svc.ID) {
		isLate := t.ReportedAt().Sub(t.CreatedAt) > outcome.StartTimeout(version)
		if different, _ := t.Differs(version); !different && cluster.Terminal(t.Status.State) && isLate {
			return true
		}
	}
	return false
}

// recordRoles stores in the releases what their possible migrations have done since, because the task history is short.
func (s *Stack) recordRoles() {
	for _, svc := range s.services {
		if !outcome.CanComplete(&svc.Spec) {
			continue
		}
		name, isDone, runsLong := svc.Spec.Name, s.isDone(svc), s.runsLong(svc)
		for i, r := range s.history {
			completes := isDone && !outcome.IsUnderWay(r)
			outlasts := runsLong && hasOwnSpecs(r) && s.isRecent(r) && !slices.Contains(r.LongRunning, name)
			switch {
			case completes && s.mayStillMigrate(r, svc):
				s.history[i] = new(*r)
				s.history[i].Once = withName(r.Once, name)
			case outlasts && s.mayStillMigrate(r, svc):
				s.history[i] = new(*r)
				s.history[i].LongRunning = withName(r.LongRunning, name)
			}
		}
	}
}

// runsLong reports whether a task of a service's current version has been running for its ready timeout.
func (s *Stack) runsLong(svc *cluster.Service) bool {
	timeout := outcome.StartTimeout(svc)
	for t := range s.snap.TasksOfService(svc.ID) {
		if t.Running() && wallclock.Age(t.ReportedAt(), s.now) >= timeout && objects.IsUpToDate(s.snap, svc, t) {
			return true
		}
	}
	return false
}

// withName returns a sorted copy of names with one more.
func withName(names []string, name string) []string {
	names = append(slices.Clone(names), name)
	slices.Sort(names)
	return names
}

func (s *Stack) isRecent(r *cluster.Release) bool {
	return wallclock.Age(r.CreatedAt, s.now) < longestMigration
}

// mayStillMigrate reports whether a service has the version of r, which has not completed there and may be a migration.
func (s *Stack) mayStillMigrate(r *cluster.Release, svc *cluster.Service) bool {
	return s.roleIn(r, svc.Spec.Name) != roleWorker && isUnfinished(r, svc)
}

// isUnfinished reports whether a service has the version of r, and has not completed in r.
func isUnfinished(r *cluster.Release, svc *cluster.Service) bool {
	return !slices.Contains(r.Once, svc.Spec.Name) && hasVersion(r, svc)
}

func hasVersion(r *cluster.Release, svc *cluster.Service) bool {
	spec := specNamed(r.Services, svc.Spec.Name)
	return spec != nil && sameTasks(*spec, svc.Spec)
}
