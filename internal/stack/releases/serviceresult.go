package releases

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file evaluates one service as part of a release (a deployment of a stack). A release fails only for what has
// changed or broken since the last good one, so an unchanged service that was already failing gives just a warning.
// Until the release ends, a crash of an updated service triggers that service's failure action, such as a rollback.

// conditionStarted is the only condition of depends_on that a failing service can meet.
const conditionStarted = "service_started"

// Evaluate returns the state of a service's rollout for a command, which may be waiting for a release.
func Evaluate(snap *cluster.Snapshot, svc *cluster.Service, options outcome.Options, now time.Time) outcome.Result {
	result, baseline := evaluate(snap, svc, options, now), snap.Baseline(svc.ID)
	result.HasBaseline = baseline != nil && len(baseline.Ports) > 0
	return result
}

func evaluate(snap *cluster.Snapshot, svc *cluster.Service, options outcome.Options, now time.Time) outcome.Result {
	rollout := objects.Rollout(snap, svc, options, now)
	if rollout.Migrating && outcome.IsMigration(snap, svc) {
		// An exit code is final. The history need not wait, because it is corrected if the migration fails later.
		rollout.AwaitsExit = outcome.StartTimeout(svc)
	}
	result := outcome.Evaluate(rollout)
	if result.State == outcome.Succeeded || options.Since.IsZero() { // a command for one service sends no time
		return result
	}
	s := Of(snap, svc.Spec.Labels[cluster.LabelStack], now)
	if r := s.newest(); r != nil && outcome.IsUnderWay(r) {
		return s.resultIn(r, svc, rollout)
	}
	return result
}

// resultIn returns the state of a service as a part of a release.
func (s *Stack) resultIn(r *cluster.Release, svc *cluster.Service, rollout outcome.Rollout) outcome.Result {
	result := outcome.Evaluate(rollout)
	switch {
	case result.State == outcome.Succeeded:
	case result.Crashed != "" && s.watchesUpdate(r, svc): // the command must not end before the failure action
		return outcome.Result{State: outcome.Progressing, Counts: result.Counts, Migrating: result.Migrating}
	case s.mayKeepFailing(r, svc):
		name := svc.Spec.Name
		if problems := outcome.Problems(rollout); len(problems) > 0 && len(problems) <= r.Failing[name] {
			warning := fmt.Sprintf("service %s is unchanged, and was already failing: %s; "+
				"see 'miniswarm service ps --no-trunc %[1]s'", name, problems[0])
			return outcome.Result{State: outcome.Succeeded, Counts: result.Counts, Warning: warning}
		}
	}
	return result
}

// failing returns [cluster.Release.Failing] for a release that begins. What has begun to fail since a release that did
// not succeed is left out, or repeating that release would pass.
func (s *Stack) failing() map[string]int {
	last := s.newest()
	if last == nil {
		return nil
	}
	failing := make(map[string]int)
	for _, svc := range s.services {
		n := len(outcome.Problems(objects.Rollout(s.snap, svc, outcome.Options{}, s.now)))
		if last.State != cluster.ReleaseSucceeded {
			n = min(n, last.Failing[svc.Spec.Name])
		}
		if n > 0 {
			failing[svc.Spec.Name] = n
		}
	}
	if len(failing) == 0 {
		return nil
	}
	return failing
}

// mayKeepFailing reports whether a release has found a service failing, and neither changes nor needs it.
func (s *Stack) mayKeepFailing(r *cluster.Release, svc *cluster.Service) bool {
	name, good := svc.Spec.Name, lastSuccess(s.history)
	if r.Failing[name] == 0 || good == nil || outcome.IsUpdating(svc.Service) || s.wentBack(svc, r) {
		return false
	}
	isNeeded := outcome.IsMigration(s.snap, svc) || slices.ContainsFunc(r.DependsOn, func(d cluster.Dependency) bool {
		return d.On == name && d.Condition != conditionStarted
	})
	was := specNamed(good.Services, name)
	return was != nil && sameSpec(*was, svc.Spec) && !isNeeded
}

// watchesUpdate reports whether a release that is under way has given a service a new version. A rollback does not
// count, because it must not bring back what it was to undo; nor does a migration, which would run again.
func (s *Stack) watchesUpdate(r *cluster.Release, svc *cluster.Service) bool {
	u, config := svc.UpdateStatus, cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{})
	if !outcome.IsUnderWay(r) || r.Restores != 0 || u == nil || u.StartedAt == nil || !s.sinceStartOf(r, *u.StartedAt) {
		return false
	}
	if good := lastSuccess(s.history); good != nil {
		if was := specNamed(good.Services, svc.Spec.Name); was != nil && sameSpec(*was, svc.Spec) {
			return false // the update only retries a replica
		}
	}
	switch {
	case config.FailureAction == swarm.UpdateFailureActionContinue, outcome.IsMigration(s.snap, svc):
		return false
	case u.State == swarm.UpdateStateUpdating:
		return config.MaxFailureRatio == 0 // otherwise the orchestrator counts the failures
	}
	return u.State == swarm.UpdateStateCompleted
}

// failCrashedUpdates takes the failure action for crashes after the monitor period, and reports whether it did.
func (s *Stack) failCrashedUpdates(r *cluster.Release) (acted bool) {
	for _, svc := range s.deployed(r) {
		if !s.watchesUpdate(r, svc) {
			continue
		}
		result := outcome.Evaluate(objects.Rollout(s.snap, svc, outcome.Options{Since: r.CreatedAt}, s.now))
		if result.Crashed != "" {
			failed := orchestrator.FailUpdate(s.snap, svc, statuscode.TaskFailed.Text(result.Crashed))
			details := statuscode.UpdateOf(failed)
			details.FailedTask = result.Crashed
			statuscode.SetUpdate(failed, *failed.UpdateStatus, details)
			s.changes, acted = append(s.changes, cluster.UpdateOf(failed)), true
		}
	}
	return acted
}
