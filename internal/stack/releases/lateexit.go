package releases

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// A release can succeed while a migration or another step still runs, as after --detach or Ctrl-C. A step is a service
// that is probably meant to exit. This file corrects the history when it exits later, so that a rollback chooses a
// release that works, and does not run it again. r.Once names the services that a release has waited for, or has seen
// to complete.

// longestMigration is how long after its deployment the final exit of a version counts as that of a migration. Without
// a limit, the crash of a worker that had once completed would fail the releases of months.
const longestMigration = 24 * time.Hour

// correctNewest applies the exits of steps to the newest release, which has succeeded.
func (s *Stack) correctNewest() {
	last := s.newest()
	failed := s.withLateFailure(last, s.mayExitAfter)
	switch {
	case failed == nil:
		s.history[len(s.history)-1] = s.withLateCompletions(last)
	case s.hasDrifted(last): // it cannot recover, and another command may have broken a worker
		s.history[len(s.history)-1] = cmp.Or(s.withLateFailure(last, s.hasFinalFailure), last)
	default:
		s.pop()
		s.informServices(failed)
		s.push(failed)
	}
}

// correctEarlier applies the exits of migrations to the releases before the newest. Other steps do not count here,
// because they may be workers that a later release has broken.
func (s *Stack) correctEarlier() {
	earlier := s.history[:max(0, len(s.history)-1)]
	// Several releases can succeed during one run of a migration.
	for i, r := range slices.Backward(earlier) {
		if r.State != cluster.ReleaseSucceeded {
			continue
		}
		if failed := s.withLateFailure(r, s.isUnfinishedMigration); failed != nil {
			earlier[i] = failed
		} else if r.Restores == 0 && !isUnchecked(r) { // a rollback leaves the migration of an earlier release running
			break
		}
	}
	for i, r := range earlier {
		if s.hasCompletedRetry(r) {
			recovered := *r
			recovered.State, recovered.Once, recovered.RetriedMigration = cluster.ReleaseSucceeded, s.once(r), ""
			r = &recovered
		}
		earlier[i] = s.withLateCompletions(r)
	}
}

// hasCompletedRetry reports whether the migration that failed r has now completed, and so have r's other migrations.
func (s *Stack) hasCompletedRetry(r *cluster.Release) bool {
	if r.RetriedMigration == "" || !slices.Contains(s.once(r), r.RetriedMigration) {
		return false
	}
	isPending := func(svc *cluster.Service) bool { return s.isUnfinishedMigration(r, svc) && !s.isDone(svc) }
	return !slices.ContainsFunc(s.deployed(r), isPending)
}

// mayExitAfter reports whether a service is probably meant to exit, although a release can succeed while it runs.
func (s *Stack) mayExitAfter(r *cluster.Release, svc *cluster.Service) bool {
	return outcome.IsStep(s.snap, svc) || s.isUnfinishedMigration(r, svc)
}

// isUnfinishedMigration reports whether a known migration has the version of r, and has not completed in r.
func (s *Stack) isUnfinishedMigration(r *cluster.Release, svc *cluster.Service) bool {
	if slices.Contains(r.Once, svc.Spec.Name) {
		return false
	}
	if outcome.IsMigration(s.snap, svc) {
		return isUnfinished(r, svc)
	}
	// After its ready timeout, only a final failure counts: a crash with a restart is normal for a worker.
	return s.hasFinalFailure(r, svc)
}

func (s *Stack) hasFinalFailure(r *cluster.Release, svc *cluster.Service) bool {
	return len(s.finalFailures(r, svc)) > 0
}

// finalFailures returns the tasks of a migration of r that have not completed, and are not restarted.
func (s *Stack) finalFailures(r *cluster.Release, svc *cluster.Service) []*cluster.Task {
	if !s.beganAsMigration(r, svc) {
		return nil
	}
	return orchestrator.EndedReplicas(s.snap, svc).GivenUp
}

// isUnfinished reports whether a service has the version of r, and has not completed in r.
func isUnfinished(r *cluster.Release, svc *cluster.Service) bool {
	spec := specNamed(r.Services, svc.Spec.Name)
	return spec != nil && !slices.Contains(r.Once, svc.Spec.Name) && sameTasks(*spec, svc.Spec)
}

// beganAsMigration reports whether a service that is unfinished in r was a known migration when its version first
// succeeded, less than [longestMigration] ago.
func (s *Stack) beganAsMigration(r *cluster.Release, svc *cluster.Service) bool {
	hasCompleted := func(other *cluster.Release) bool { return slices.Contains(other.Once, svc.Spec.Name) }
	// The leader asks every second, so the comparisons of specs come last.
	if !s.isRecent(r) || !slices.ContainsFunc(s.history, hasCompleted) || !isUnfinished(r, svc) {
		return false
	}
	first := r
	for i := indexOf(s.history, r.ID) - 1; i >= 0 && isUnfinished(s.history[i], svc); i-- {
		if s.history[i].State == cluster.ReleaseSucceeded {
			first = s.history[i]
		}
	}
	return s.isRecent(first) && s.wasMigration(first, svc)
}

// wasMigration reports whether a service was a known migration when r began.
func (s *Stack) wasMigration(r *cluster.Release, svc *cluster.Service) bool {
	return outcome.CanComplete(&svc.Spec) && outcome.CompletesIn(s.history[:indexOf(s.history, r.ID)+1], svc)
}

func (s *Stack) isRecent(r *cluster.Release) bool {
	return wallclock.Age(r.CreatedAt, s.now) < longestMigration
}

// withLateCompletions returns r, or a copy whose Once also names the migrations that have completed since.
func (s *Stack) withLateCompletions(r *cluster.Release) *cluster.Release {
	for _, svc := range s.services {
		if s.beganAsMigration(r, svc) && s.isDone(svc) {
			completed := *r
			completed.Once = append(slices.Clone(r.Once), svc.Spec.Name)
			slices.Sort(completed.Once)
			r = &completed
		}
	}
	return r
}

// withLateFailure returns a failed copy of r if a step has failed since r succeeded, and otherwise nil. isStep selects
// the services that count.
func (s *Stack) withLateFailure(
	r *cluster.Release, isStep func(*cluster.Release, *cluster.Service) bool,
) *cluster.Release {
	for _, svc := range s.deployed(r) {
		if !isStep(r, svc) {
			continue
		}
		t := s.taskFailedAfter(r, svc)
		if t == nil {
			continue
		}
		failed := *r
		failed.State = cluster.ReleaseFailed
		why := cmp.Or(t.Status.Err, "its task was stopped before it completed")
		failed.Reason = shortened("service " + svc.Spec.Name + " failed after the deployment: " + why)
		policy := svc.Spec.TaskTemplate.RestartPolicy
		isRetried := policy == nil || policy.Condition != swarm.RestartPolicyConditionNone
		if isRetried && s.snap.CheckFeature(cluster.FeatureRetriedMigration) == nil {
			failed.RetriedMigration = svc.Spec.Name
		}
		return &failed
	}
	return nil
}

// taskFailedAfter returns an up-to-date task of a service that has failed since r was stored, or nil. The loss of its
// node counts only if it leaves a migration half done.
func (s *Stack) taskFailedAfter(r *cluster.Release, svc *cluster.Service) *cluster.Task {
	final := s.finalFailures(r, svc)
	for t := range s.snap.TasksOfService(svc.ID) {
		container := t.Status.ContainerStatus
		exitedWithError := t.Status.State == swarm.TaskStateFailed && container != nil && container.ExitCode > 0
		isOwnFault := exitedWithError && !t.EndedWithEngine()
		if !isOwnFault && !slices.Contains(final, t) {
			continue
		}
		if t.Version.Index > r.Version.Index && objects.IsUpToDate(s.snap, svc, t) {
			return t
		}
	}
	return nil
}
