package domaincheck

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file runs the domain check for an update of a single service outside a release (a stack deployment). The check
// probes all domains of the stack after the update, and fails the update if one responds worse than before. A domain
// that was already broken is excused: the update is not blamed for it.

// Of returns the check for an update of one service. It has the domains of the whole stack.
func Of(snap *cluster.Snapshot, svc *cluster.Service) Check {
	c := Check{Snapshot: snap, Services: []*cluster.Service{svc}}
	if svc.DomainCheck != nil {
		c.Expected = svc.DomainCheck.Expected
	}
	stack := svc.Spec.Labels[cluster.LabelStack]
	for other := range snap.Services() {
		if stack != "" && other.ID != svc.ID && other.Spec.Labels[cluster.LabelStack] == stack {
			c.Services = append(c.Services, other)
		}
	}
	return c
}

// Changes reports whether the difference between two specs can break a domain. Scaling is no new version.
func Changes(old, next swarm.ServiceSpec) bool {
	if jobs.Is(next.Mode) {
		return false
	}
	newDomains := settings.RoutingDiffers(old.Labels, next.Labels)
	next.Annotations, next.Mode = old.Annotations, old.Mode
	next.UpdateConfig, next.RollbackConfig = old.UpdateConfig, old.RollbackConfig
	return newDomains || !specs.SameMeaning(old, next)
}

// Open returns the check that an update outside a release needs, or nil. before has the statuses of the domains.
func Open(snap *cluster.Snapshot, old, next *cluster.Service, before map[string]int) *cluster.DomainCheck {
	endsPause := isPausedByDomain(old) && !isPausedByDomain(next)
	startsNewVersion := outcome.IsStopped(&old.Spec) && outcome.IsUpdating(next.Service)
	if !endsPause && !startsNewVersion && !Changes(old.Spec, next.Spec) {
		return old.DomainCheck
	}
	if domains, _ := Of(snap, next).Domains(); len(domains) == 0 {
		return nil
	}
	if outcome.IsStopped(&next.Spec) { // as after scaling to 0, errors are the user's choice
		return nil
	}
	expected := expectUpdate(snap, old, next, before)
	if u := next.UpdateStatus; u != nil && u.State == swarm.UpdateStateRollbackStarted {
		expected = ExpectRestored(snap, old, &next.Spec, expected)
	}
	return &cluster.DomainCheck{Expected: expected}
}

// expectUpdate is [Expect] for an update of one service.
func expectUpdate(snap *cluster.Snapshot, old, next *cluster.Service, before map[string]int) map[string]int {
	if old.DomainCheck != nil { // the domains have not been seen to work since
		return old.DomainCheck.Expected
	}
	c := Of(snap, old)
	isStopped := func(s *cluster.Service) bool { return outcome.IsStopped(&s.Spec) }
	resumes := isStopped(old) && !slices.ContainsFunc(Of(snap, next).Services, isStopped)
	if !resumes { // the update is not to blame for another service's broken version
		c.Services = []*cluster.Service{old}
	}
	return Expect(c, before, resumes)
}

// isActive reports whether a service has a check, and no release is under way. A release has its own check.
func isActive(snap *cluster.Snapshot, svc *cluster.Service) bool {
	return svc.DomainCheck != nil && !outcome.IsUnderWay(outcome.NewestRelease(snap, svc.Spec.Labels[cluster.LabelStack]))
}

// IsPending reports whether the result of a service's update still depends on its check.
func IsPending(snap *cluster.Snapshot, svc *cluster.Service) bool {
	return isActive(snap, svc) && !svc.DomainCheck.Failed
}

// IsDue reports whether the domains are to be probed for a service. Replicas that are still starting prove nothing.
func IsDue(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	if !isActive(snap, svc) {
		return false
	}
	if svc.DomainCheck.Failed {
		return !outcome.IsUpdating(svc.Service)
	}
	rollout := objects.Rollout(snap, svc, outcome.Options{Rollback: true, FinalOnly: true}, now)
	return outcome.Evaluate(rollout).State != outcome.Progressing
}

// ID identifies the probes of a service's check. They begin anew when the service changes, or a transition ends.
func ID(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) string {
	if svc.DomainCheck.Failed {
		return fmt.Sprint(svc.ID, svc.Version)
	}
	// A rollback brings back a spec version, which may have had a check.
	return fmt.Sprint(svc.ID, svc.SpecVersion, svc.PreviousSpecVersion, inTransition(snap, svc, now))
}

// inTransition reports whether another update in the stack may yet repair a domain. That update may be stuck, so it
// gets only the ready timeout, unless it keeps starting replicas.
func inTransition(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	isOtherUpdate := func(s *cluster.Service) bool { return s.ID != svc.ID && outcome.IsUpdating(s.Service) }
	isRecent := wallclock.Age(svc.UpdatedAt, now) < outcome.StartTimeout(svc)
	return isRecent && slices.ContainsFunc(Of(snap, svc).Services, isOtherUpdate) || AwaitsDependency(snap, svc, now)
}

// AwaitsDependency reports whether a service may return errors because another one is starting, or just has.
func AwaitsDependency(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	const reconnect = 10 * time.Second
	return now.Sub(outcome.DependenciesStarted(snap, svc, now)) < reconnect
}

// Conclude returns the service as it is to be stored after the result of its check, or nil if nothing changes.
func Conclude(snap *cluster.Snapshot, svc *cluster.Service, result api.ReleaseOutcome, now time.Time) *cluster.Service {
	switch {
	case result.State == cluster.ReleaseFailed && !svc.DomainCheck.Failed && !inTransition(snap, svc, now):
		return WatchForRecovery(Fail(snap, svc, result.Reason, now), svc.DomainCheck.Expected)
	case result.State != cluster.ReleaseSucceeded, result.Unchecked && svc.DomainCheck.Failed:
		return nil
	}
	return Pass(snap, svc, now)
}

// Pass returns the service without its check, and without the pause that this has caused.
func Pass(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) *cluster.Service {
	next := new(*svc)
	if isPausedByDomain(svc) {
		next = orchestrator.RecoverUpdate(snap, svc, now)
	}
	next.DomainCheck = nil
	return next
}

// Fail returns the service after its failure action, unless that was taken for another reason. No replica is left
// with which it could continue, so that action pauses too.
func Fail(snap *cluster.Snapshot, svc *cluster.Service, reason string, now time.Time) *cluster.Service {
	if outcome.IsPaused(svc.UpdateStatus) || statuscode.UpdateOf(svc).RolledBack {
		return svc
	}
	act := orchestrator.FailUpdate
	if RunsOnce(snap, svc, now) { // a rollback would run the earlier migration again
		act = orchestrator.PauseUpdate
	}
	why := statuscode.BrokeDomain.Text(reason)
	if NamesPort(reason) {
		why = statuscode.BrokePort.Text(reason)
	}
	failed := act(snap, svc, why)
	details := statuscode.UpdateOf(failed)
	details.BrokeDomain = true
	statuscode.SetUpdate(failed, *failed.UpdateStatus, details)
	return failed
}

// RunsOnce reports whether a service is a migration. A server may lack a restart policy too, but it keeps running.
func RunsOnce(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() && !outcome.Migrating(snap, svc, t, now) {
			return false
		}
	}
	return outcome.IsStep(snap, svc) || outcome.IsMigration(snap, svc)
}

// WatchForRecovery returns a copy of a service whose change has failed. Until its stack's domains match expected, they
// are no excuse for the next change.
func WatchForRecovery(svc *cluster.Service, expected map[string]int) *cluster.Service {
	next := *svc
	next.DomainCheck = &cluster.DomainCheck{Expected: expected, Failed: true}
	return &next
}

func isPausedByDomain(svc *cluster.Service) bool {
	return outcome.IsPaused(svc.UpdateStatus) && statuscode.UpdateOf(svc).BrokeDomain
}
