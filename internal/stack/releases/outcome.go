package releases

import (
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file decides whether a release (one deployment of a stack) has succeeded, failed or is still rolling out: first
// from its services, and then from probes of its domains. r.Once names the services that run to completion, such as
// migrations.

// recoveryUptime is how long the replicas of a failed release must run before it counts as recovered.
const recoveryUptime = time.Minute

// Outcome returns the state of the stack's newest release, given [Stack.Probes]. finalOnly is as in [outcome.Options].
func (s *Stack) Outcome(finalOnly bool) api.ReleaseOutcome {
	r := s.newest()
	if r == nil {
		return api.ReleaseOutcome{State: cluster.ReleaseSuperseded}
	}
	result := s.servicesOutcome(r, finalOnly)
	if result.State == cluster.ReleaseSucceeded {
		warnings := result.Warnings
		result = s.sitesOutcome(r)
		result.Warnings = append(warnings, result.Warnings...)
		result.Notes = s.uncheckedNotes(r)
	}
	return result
}

// StoredOutcome returns the outcome of a release that needs no evaluation, because it has ended or is not the newest.
func (s *Stack) StoredOutcome(id string) (stored api.ReleaseOutcome, decided bool) {
	if s.NewestID() != id {
		return api.ReleaseOutcome{State: cluster.ReleaseSuperseded}, true
	}
	r := s.newest()
	return api.ReleaseOutcome{State: r.State, Reason: r.Reason, Unchecked: isUnchecked(r)}, hasOutcome(r)
}

// deployed returns the services on which the outcome of a release depends.
func (s *Stack) deployed(r *cluster.Release) []*cluster.Service {
	return slices.DeleteFunc(slices.Clone(s.services), func(svc *cluster.Service) bool {
		return isScheduled(&svc.Spec) || r.Restores != 0 && slices.Contains(r.Once, svc.Spec.Name) ||
			r.Deploys != nil && !slices.Contains(r.Deploys, svc.Spec.Name)
	})
}

func (s *Stack) servicesOutcome(r *cluster.Release, finalOnly bool) api.ReleaseOutcome {
	for _, name := range r.Deploys {
		if r.Written && s.snap.ServiceNamed(name) == nil {
			return api.ReleaseOutcome{State: cluster.ReleaseFailed, Reason: "service " + name + " was removed"}
		}
	}
	options := outcome.Options{Since: r.CreatedAt, FinalOnly: finalOnly, Confirmed: s.Confirmed}
	mustComplete := r.Once
	if r.State == cluster.ReleaseFailed {
		options.MinUptime, mustComplete = recoveryUptime, s.migrationsOf(r)
	}
	total := api.ReleaseOutcome{State: cluster.ReleaseSucceeded}
	for _, svc := range s.deployed(r) {
		rollout := objects.Rollout(s.snap, svc, options, s.now)
		switch result := s.resultIn(r, svc, rollout); result.State {
		case outcome.Failed:
			reason := "service " + svc.Spec.Name + ": " + s.withTaskError(result, svc, rollout.Tasks)
			return api.ReleaseOutcome{State: cluster.ReleaseFailed, Reason: reason, ServiceID: svc.ID}
		case outcome.Succeeded:
			if result.Counts.Running > 0 && slices.Contains(mustComplete, svc.Spec.Name) {
				reason := "service " + svc.Spec.Name + " has not completed"
				total = api.ReleaseOutcome{State: cluster.ReleaseRollingOut, Reason: reason, ServiceID: svc.ID}
			}
			if result.Warning != "" {
				total.Warnings = append(total.Warnings, result.Warning)
			}
		case outcome.Progressing:
			reason := "service " + svc.Spec.Name + " is not ready"
			total = api.ReleaseOutcome{State: cluster.ReleaseRollingOut, Reason: reason, ServiceID: svc.ID}
		}
	}
	return total
}

// withTaskError returns the reason of a failure, with the error of the task that has caused it.
func (s *Stack) withTaskError(result outcome.Result, svc *cluster.Service, tasks []*cluster.Task) string {
	if result.Failure == outcome.ErrRolledBack { // the up-to-date tasks are those of the good version
		failed := s.snap.Task(statuscode.UpdateOf(svc).FailedTask)
		if failed == nil {
			return result.Reason
		}
		tasks = []*cluster.Task{failed}
	}
	if text := lastError(tasks); !strings.Contains(result.Reason, text) {
		return result.Reason + text
	}
	return result.Reason
}

// lastError continues a sentence with the error of the newest task that has one.
func lastError(tasks []*cluster.Task) (text string) {
	var newest time.Time
	for _, t := range tasks {
		if t.Status.Err != "" && !t.CreatedAt.Before(newest) {
			newest, text = t.CreatedAt, ": "+t.Status.Err
		}
	}
	return text
}
