package releases

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// A release can succeed while a migration or another step still runs, as after --detach or Ctrl-C. A step is a service
// that is probably meant to exit. This file corrects the history when it exits later, so that a rollback chooses a
// release that works, and does not run it again. r.Once names the services that a release has waited for, or has seen
// to complete.

// correctNewest applies the failures of steps to the newest release, which has succeeded.
func (s *Stack) correctNewest() {
	last := s.newest()
	failed := s.withLateFailure(last)
	switch {
	case failed == nil:
	case s.hasDrifted(last): // the services no longer belong to it
		s.history[len(s.history)-1] = failed
	default:
		s.pop()
		s.informServices(failed)
		s.push(failed)
	}
}

// correctEarlier applies the failures and retries of migrations to the releases before the newest.
func (s *Stack) correctEarlier() {
	earlier := s.history[:max(0, len(s.history)-1)]
	// Several releases can succeed during one run of a migration.
	for i, r := range slices.Backward(earlier) {
		if r.State != cluster.ReleaseSucceeded {
			continue
		}
		if failed := s.withLateFailure(r); failed != nil {
			earlier[i] = failed
		} else if r.Restores == 0 && !isUnchecked(r) { // a rollback leaves the migration of an earlier release running
			break
		}
	}
	for i, r := range earlier {
		if s.hasCompletedRetry(r) {
			recovered := *r
			recovered.State, recovered.Once = cluster.ReleaseSucceeded, s.once(r)
			forgetLateFailure(&recovered)
			earlier[i] = &recovered
		}
	}
}

// hasCompletedRetry reports whether the migration that failed r has now completed, and so have r's other migrations.
func (s *Stack) hasCompletedRetry(r *cluster.Release) bool {
	if r.RetriedMigration == "" || !slices.Contains(s.once(r), r.RetriedMigration) {
		return false
	}
	isPending := func(svc *cluster.Service) bool { return s.mayStillMigrate(r, svc) && !s.isDone(svc) }
	return !slices.ContainsFunc(s.deployed(r), isPending)
}

// withLateFailure returns a failed copy of r if a step has failed since r succeeded, and otherwise nil.
func (s *Stack) withLateFailure(r *cluster.Release) *cluster.Release {
	for _, svc := range s.deployed(r) {
		t, isAssumed := s.lateFailure(r, svc)
		if t == nil {
			continue
		}
		failed := *r
		failed.State = cluster.ReleaseFailed
		why := cmp.Or(t.Status.Err, "its task was stopped before it completed")
		failed.Reason = shortened("service " + svc.Spec.Name + " failed after the deployment: " + why)
		policy := svc.Spec.TaskTemplate.RestartPolicy
		isRetried := policy == nil || policy.Condition != swarm.RestartPolicyConditionNone
		if isRetried {
			failed.RetriedMigration = svc.Spec.Name
		}
		if isAssumed {
			failed.AssumedMigration = svc.Spec.Name
		}
		return &failed
	}
	return nil
}

// lateFailure returns the task of a service that revokes the success of r, or nil. isAssumed is set if the task of a
// worker would not.
func (s *Stack) lateFailure(r *cluster.Release, svc *cluster.Service) (t *cluster.Task, isAssumed bool) {
	if !outcome.CanComplete(&svc.Spec) {
		return nil, false
	}
	crashed, givenUp := s.failuresAfter(r, svc)
	if crashed == nil && givenUp == nil {
		return nil, false
	}
	// Otherwise a later change may have broken a worker, and r could not recover with its restart.
	crashedInRelease := func() bool { return crashed != nil && r == s.newest() && !s.hasDrifted(r) }
	switch {
	case outcome.IsStep(s.snap, svc) && crashedInRelease():
		return crashed, false
	case !s.mayStillMigrate(r, svc):
		return nil, false
	case crashedInRelease(), s.roleIn(r, svc.Spec.Name) == roleMigration:
		return cmp.Or(crashed, givenUp), true
	}
	return givenUp, true
}

// failuresAfter returns up-to-date tasks of a service that have ended since r was stored: one that has exited with an
// error, and one that has not completed and is not restarted, as after the loss of its node. Either may be nil.
func (s *Stack) failuresAfter(r *cluster.Release, svc *cluster.Service) (crashed, givenUp *cluster.Task) {
	ended := orchestrator.EndedReplicas(s.snap, svc)
	for t := range s.snap.TasksOfService(svc.ID) {
		if t.Version.Index <= r.Version.Index || !objects.IsUpToDate(s.snap, svc, t) {
			continue
		}
		container := t.Status.ContainerStatus
		exitedWithError := t.Status.State == swarm.TaskStateFailed && container != nil && container.ExitCode > 0
		if exitedWithError && !t.EndedWithEngine() {
			crashed = t
		}
		if slices.Contains(ended.GivenUp, t) {
			givenUp = t
		}
	}
	return crashed, givenUp
}

// forgetLateFailure is for a release whose state no longer follows from the failure of a step.
func forgetLateFailure(r *cluster.Release) { r.RetriedMigration, r.AssumedMigration = "", "" }
