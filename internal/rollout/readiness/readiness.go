// Package readiness decides what a replica must do before it counts as running, besides passing its health check: what
// the last good version did. It does no I/O.
//
//  1. The leader records that as the service's baseline ([Observe], manager/dispatcher/baselines.go). Before an update
//     stops a replica, it looks again, and excuses what is broken already ([Baseline.Update]).
//  2. It sends each new task its part of the baseline ([Of]), in a rollback of its version's own ([Restored]).
//  3. The agent keeps the task STARTING until its container meets it (agent/docker/readiness.go). In an update, the
//     task fails at the ready timeout, or sooner if it keeps returning errors ([MayReject]). Otherwise it runs after a
//     minute at most, and its status names a closed port.
//  4. Meanwhile it gets traffic only if no other replica serves ([Unproven]). Then the timeout fails the update, but
//     does not stop the task ([SurvivesTimeout]).
package readiness

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Open reports whether a task's node has to know what is asked of it: it is starting, or it serves a domain, whose port
// can change at any time.
func Open(svc *cluster.Service, t *cluster.Task) bool {
	return t.Wanted() && t.Live() && t.JobIteration == nil &&
		(t.Status.State != swarm.TaskStateRunning || t.Status.Err != "" || cluster.HasDomain(svc.Spec.Labels))
}

// Unproven reports whether the container of a task runs, but has not met the baseline. Its agent says that
// when the container has had a few seconds.
func Unproven(t *cluster.Task) bool { return outcome.Held(&t.Task) && t.Status.Err != "" }

// Of returns what the agent of an open task is told. It is pending if the baseline must be observed again first.
// current is false for a task of an earlier version, which keeps the settings of that version.
func Of(
	snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task, b Baseline,
) (r protocol.Readiness, current bool) {
	labels := t.ServiceAnnotations.Labels
	current = !IsOutdated(t, svc)
	if current {
		labels = svc.Spec.Labels
		r.Domains = domain.Of(&svc.Spec)
	}
	r.Timeout, r.HealthTimeout = settings.ReadyTimeoutOf(labels), HealthTimeout(snap, svc)
	if r.Timeout == 0 || !cluster.Before(t.Status.State, swarm.TaskStateRunning) {
		return r, current
	}
	r.Domains = domain.InLabels(labels)
	r.Rollback = IsRestored(snap, svc, t)
	if old := snap.Task(t.Replaces); old != nil {
		r.Failover = old.Status.State == swarm.TaskStateRunning && snap.Node(old.NodeID).Failed()
	}
	urgentRollback := r.Rollback && !mayWait(snap, svc)
	r.Lenient = !isOfUpdate(snap, svc, t) || urgentRollback
	if hasBaseline(t) {
		r.Expected = b.Expected(snap, t, labels)
		r.Pending = !r.Lenient && cluster.Before(t.Status.State, swarm.TaskStateReady)
	}
	return r, current
}

// isOfUpdate reports whether a task belongs to an unfinished update or rollback. A paused one may stay so for weeks.
// Once it has no old replica to protect, its tasks start like any others.
func isOfUpdate(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	protectsOld := outcome.IsPaused(svc.UpdateStatus) && runsOutdated(snap, svc)
	unfinished := protectsOld || outcome.IsUpdating(svc.Service)
	return unfinished && !IsOutdated(t, svc)
}

// hasBaseline reports whether a task is compared with a baseline: clients can reach it. With a health check,
// only those from outside count.
func hasBaseline(t *cluster.Task) bool {
	isPublished := t.NeedsIngress() || t.Endpoint != nil && len(t.Endpoint.Spec.Ports) > 0
	hasNetwork := len(t.NetworksAttachments) > 0 || cluster.HasNodeNetworks(t.Spec.ContainerSpec)
	isUncheckedBackend := hasNetwork && !outcome.HasHealthCheck(&t.Spec)
	return t.JobIteration == nil && (isPublished || isUncheckedBackend)
}

// ReconnectTime is how long a program may go on returning errors after their cause has ended.
const ReconnectTime = 25 * time.Second

// MayLackDependency reports whether another service of the stack may be the cause of a new replica's errors.
func MayLackDependency(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	return now.Sub(outcome.DependenciesStarted(snap, svc, now)) < ReconnectTime
}

// MayReject reports whether a replica that keeps returning errors may fail before the ready timeout. It may not if the
// user has raised that for a slow start.
func MayReject(svc *cluster.Service) bool {
	return settings.ReadyTimeoutOf(svc.Spec.Labels) <= cluster.DefaultReadyTimeout
}

// HasRecovered reports whether the late replica that has paused an update has become ready, and no old one is left.
func HasRecovered(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if !outcome.IsPaused(svc.UpdateStatus) {
		return false
	}
	late := snap.Task(statuscode.UpdateOf(svc).FailedTask)
	if late == nil || !late.Running() || late.Status.Err != "" || statuscode.CauseOf(late) == cluster.CauseReadyTimeout {
		return false
	}
	for t := range snap.TasksOfService(svc.ID) {
		if t.Wanted() && (IsOutdated(t, svc) || !t.Running()) {
			return false
		}
	}
	return true
}

// IsUnfinished reports whether a service's last update has yet to succeed.
func IsUnfinished(svc *cluster.Service) bool {
	return outcome.IsUpdating(svc.Service) || outcome.IsPaused(svc.UpdateStatus) || svc.DomainCheck != nil ||
		svc.HasCanary()
}

// Settled returns an [Observable] replica of a service that needs a baseline and has no unfinished update, or nil.
func Settled(snap *cluster.Snapshot, svc *cluster.Service) *cluster.Task {
	if IsUnfinished(svc) || svc.JobStatus != nil {
		return nil
	}
	if replicas := Observable(snap, svc, nil); len(replicas) > 0 && hasBaseline(replicas[0]) {
		return replicas[0]
	}
	return nil
}

// HealthTimeout returns [protocol.Readiness.HealthTimeout] for the tasks of a service. Compose never stops an unhealthy
// container, so its files often lack a start period. Only 'miniswarm stack deploy' makes releases.
func HealthTimeout(snap *cluster.Snapshot, svc *cluster.Service) time.Duration {
	if outcome.IsMigration(snap, svc) {
		return outcome.NoHealthTimeout
	}
	for r := range snap.Releases() {
		if r.Stack == svc.Spec.Labels[cluster.LabelStack] {
			return settings.ReadyTimeoutOf(svc.Spec.Labels)
		}
	}
	return 0
}

// goesBack reports whether a task of an update belongs to a rollback of its service or of its stack.
func goesBack(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	if u := svc.UpdateStatus.State; u == swarm.UpdateStateRollbackStarted || u == swarm.UpdateStateRollbackPaused {
		return true
	}
	newest := outcome.NewestRelease(snap, svc.Spec.Labels[cluster.LabelStack])
	restores := func(spec swarm.ServiceSpec) bool {
		different, _ := t.Differs(&cluster.Service{Service: swarm.Service{Spec: spec}})
		return spec.Name == svc.Spec.Name && !different
	}
	// A release has the specs of its later steps only when its command has reported.
	return newest.Restores != 0 &&
		(newest.State == cluster.ReleaseDeploying || slices.ContainsFunc(newest.Services, restores))
}

// SurvivesTimeout reports whether a task keeps running after its timeout, because it is all that its service has. An
// update that tolerates failures needs the task to end, or it could not go on.
func SurvivesTimeout(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	c := cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{})
	if !Unproven(t) || !t.StartAfter.IsZero() ||
		c.FailureAction == swarm.UpdateFailureActionContinue || c.MaxFailureRatio > 0 {
		return false
	}
	for o := range snap.TasksOfService(svc.ID) {
		if o.Running() {
			return false
		}
	}
	return true
}

// FailedAlone reports whether an update is paused because a new replica did not become ready, and no old one runs. That
// replica keeps running, or is restarted unchecked, which does not show that its version works.
func FailedAlone(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStatePaused || runsOutdated(snap, svc) {
		return false
	}
	for t := range snap.TasksOfService(svc.ID) {
		if !IsOutdated(t, svc) && statuscode.CauseOf(t) == cluster.CauseReadyTimeout {
			return true
		}
	}
	return false
}

// mayWait reports whether a rollback has running replicas to protect, and has not already waited in vain.
func mayWait(snap *cluster.Snapshot, svc *cluster.Service) bool {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() && statuscode.CauseOf(t) == cluster.CauseReadyTimeout {
			return false
		}
	}
	return runsOutdated(snap, svc)
}

// runsOutdated reports whether a replica of an earlier version runs.
func runsOutdated(snap *cluster.Snapshot, svc *cluster.Service) bool {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() && IsOutdated(t, svc) {
			return true
		}
	}
	return false
}

// IsOutdated reports whether a task runs another version than its service. A new placement is no new version.
func IsOutdated(t *cluster.Task, svc *cluster.Service) (different bool) {
	if t.SpecVersion != svc.SpecVersion {
		different, _ = t.Differs(svc)
	}
	return different
}
