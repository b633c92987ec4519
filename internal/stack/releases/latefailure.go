package releases

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A release can succeed while a migration or another step still runs, as after --detach or Ctrl-C. A step is a service
// that is probably meant to exit. This file corrects the history when it fails later, so that a rollback chooses a
// release that works. r.Once names the services that a release has waited for, or has seen to complete.

// correctNewest fails the newest release, which has succeeded, if one of its steps has failed since.
func (s *Stack) correctNewest() {
	if failed := s.withLateFailure(s.newest(), s.mayExitAfter); failed != nil && !s.hasDrifted(s.newest()) {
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
	for good := lastSuccess(earlier); good != nil; good = lastSuccess(earlier) {
		failed := s.withLateFailure(good, s.isUnfinishedMigration)
		if failed == nil {
			break
		}
		earlier[indexOf(earlier, good.ID)] = failed
	}
	for i, r := range earlier {
		if s.hasCompletedRetry(r) {
			recovered := *r
			recovered.State, recovered.Once, recovered.RetriedMigration = cluster.ReleaseSucceeded, s.once(r), ""
			earlier[i] = &recovered
		}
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
	if slices.Contains(r.Once, svc.Spec.Name) || !outcome.IsMigration(s.snap, svc) {
		return false
	}
	spec := specNamed(r.Services, svc.Spec.Name)
	return spec != nil && sameSpec(*spec, svc.Spec)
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
		failed.Reason = shortened("service " + svc.Spec.Name + " failed after the deployment: " + t.Status.Err)
		policy := svc.Spec.TaskTemplate.RestartPolicy
		isRetried := policy == nil || policy.Condition != swarm.RestartPolicyConditionNone
		if isRetried && s.snap.CheckFeature(cluster.FeatureRetriedMigration) == nil {
			failed.RetriedMigration = svc.Spec.Name
		}
		return &failed
	}
	return nil
}

// taskFailedAfter returns an up-to-date task of a service that has exited with an error since r was stored, or nil.
func (s *Stack) taskFailedAfter(r *cluster.Release, svc *cluster.Service) *cluster.Task {
	for t := range s.snap.TasksOfService(svc.ID) {
		container := t.Status.ContainerStatus
		exitedWithError := t.Status.State == swarm.TaskStateFailed && container != nil && container.ExitCode > 0
		if !exitedWithError || t.EndedWithEngine() {
			continue
		}
		if t.Version.Index > r.Version.Index && objects.IsUpToDate(s.snap, svc, t) {
			return t
		}
	}
	return nil
}
