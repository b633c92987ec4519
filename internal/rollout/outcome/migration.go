package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file recognizes database migrations and other steps: services that are meant to exit during a deployment.

// NoHealthTimeout is the time that a migration gets to become healthy. It is a duration so that older nodes obey it.
const NoHealthTimeout = 1_000_000 * time.Hour

// IsMigration reports whether a service is known to run to completion at a deployment: it is a job, others wait for
// its exit, or it has completed in a release and has not proved to be a worker since.
func IsMigration(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if svc.JobStatus != nil {
		return svc.Spec.Labels[cluster.LabelSchedule] == ""
	}
	if !CanComplete(&svc.Spec) {
		return false
	}
	var history []*cluster.Release
	for r := range snap.Releases() {
		if r.Stack == svc.Spec.Labels[cluster.LabelStack] {
			history = append(history, r)
		}
	}
	slices.SortFunc(history, func(a, b *cluster.Release) int { return cmp.Compare(a.Number, b.Number) })
	return CompletesIn(history, svc)
}

// DependsOnExit reports whether a release declares a service as a migration, by making another wait for its exit.
func DependsOnExit(r *cluster.Release, name string) bool {
	return slices.ContainsFunc(r.DependsOn, func(d cluster.Dependency) bool {
		return d.On == name && d.Condition == "service_completed_successfully"
	})
}

// CanComplete reports whether a service may count as done when it exits with 0, although it is not a job.
func CanComplete(spec *swarm.ServiceSpec) bool {
	isJob := spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
	staysStopped := !restartsAlways(spec.TaskTemplate.RestartPolicy) || spec.Labels[cluster.LabelMaybeInit] == "true"
	return staysStopped && !isJob && !HasPortOrDomain(spec)
}

// CompletesIn reports whether the newest release that shows how a service behaves lists it as running once. history is
// ordered by number.
func CompletesIn(history []*cluster.Release, svc *cluster.Service) bool {
	for i, r := range slices.Backward(history) {
		if slices.Contains(r.Once, svc.Spec.Name) {
			return true
		}
		if i+1 < len(history) && hadTimeToComplete(svc, r, history[i+1]) {
			return false
		}
	}
	return false
}

// hadTimeToComplete reports whether a migration would have completed in release r, before the next one began. That is
// not so if r has failed, has not run the service, or was soon repeated, as after Ctrl-C.
func hadTimeToComplete(svc *cluster.Service, r, next *cluster.Release) bool {
	hasRun := slices.ContainsFunc(r.Services, func(spec swarm.ServiceSpec) bool {
		return spec.Name == svc.Spec.Name && !IsStopped(&spec)
	})
	if r.State != cluster.ReleaseSucceeded || !hasRun {
		return false
	}
	// A found release records what other commands have changed at an unknown, earlier time.
	return r.Found || next.CreatedAt.Sub(r.CreatedAt) >= StartTimeout(svc)
}

// IsStep reports whether a service is probably meant to exit: it is never restarted, and serves nothing.
func IsStep(snap *cluster.Snapshot, svc *cluster.Service) bool {
	policy, baseline := svc.Spec.TaskTemplate.RestartPolicy, snap.Baseline(svc.ID)
	return policy != nil && policy.Condition == swarm.RestartPolicyConditionNone && svc.JobStatus == nil &&
		!HasPortOrDomain(&svc.Spec) && (baseline == nil || len(baseline.Ports) == 0)
}

// Migrating reports whether a task is a migration that has not exited yet. A step that has never completed may be a
// worker, so it counts only for the ready timeout, and not if it has replaced a running task.
func Migrating(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task, now time.Time) bool {
	if !InProgress(t.Task) && !t.Running() {
		return false
	}
	old := snap.Task(t.Replaces)
	isWorker := old != nil && !HasFailed(old.Task) && old.Status.State != swarm.TaskStateComplete
	mayBeOne := IsStep(snap, svc) && !isWorker && !passedCheck(t) && wallclock.Age(t.CreatedAt, now) < StartTimeout(svc)
	return mayBeOne || IsMigration(snap, svc)
}

// ExitOverdue reports whether a task has been [Migrating] for so long that commands stop waiting for it. Unless it is a
// job, or others depend on its exit, it may be a worker that never exits. Nothing stops the task.
func ExitOverdue(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task, now time.Time) bool {
	if wallclock.Age(t.CreatedAt, now) < max(longestStart, StartTimeout(svc)) || !Migrating(snap, svc, t, now) {
		return false
	}
	return svc.JobStatus == nil && !DependsOnExit(NewestRelease(snap, svc.Spec.Labels[cluster.LabelStack]), svc.Spec.Name)
}

// RunningMigration returns the name of another service of the stack that is running a migration, or "".
func RunningMigration(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) string {
	release := NewestRelease(snap, svc.Spec.Labels[cluster.LabelStack])
	if release.ID == "" { // Docker's commands keep Swarm's semantics
		return ""
	}
	began := changeBegan(snap, svc)
	for peer := range snap.Services() {
		if peer.ID == svc.ID || peer.Spec.Labels[cluster.LabelStack] != release.Stack {
			continue
		}
		for t := range snap.TasksOfService(peer.ID) {
			hasStarted := t.Status.State == swarm.TaskStateStarting || t.Status.State == swarm.TaskStateRunning
			if n := snap.Node(t.NodeID); n == nil || n.Failed() {
				continue
			}
			if hasStarted && !predates(release, peer, t, began) && Migrating(snap, peer, t, now) {
				return peer.Spec.Name
			}
		}
	}
	return ""
}

// predates reports whether a task is too old to belong to a change that began at that time. It may be a batch job that
// takes days, or a worker that used to be a migration. A service that the newest release knows as a migration
// is neither.
func predates(newest *cluster.Release, svc *cluster.Service, t *cluster.Task, began time.Time) bool {
	if svc.JobStatus != nil {
		return t.CreatedAt.Before(began)
	}
	if slices.Contains(newest.Once, svc.Spec.Name) {
		return false
	}
	return began.Sub(t.CreatedAt) >= StartTimeout(svc)
}

// changeBegan returns when the last update of a service began, or the release of which that is a part.
func changeBegan(snap *cluster.Snapshot, svc *cluster.Service) time.Time {
	started := svc.UpdatedAt
	if u := svc.UpdateStatus; u != nil && u.StartedAt != nil {
		started = *u.StartedAt
	}
	for r := range snap.Releases() {
		hadEnded := !IsUnderWay(r) && r.UpdatedAt.Before(started)
		if r.Stack == svc.Spec.Labels[cluster.LabelStack] && !r.CreatedAt.After(started) && !hadEnded {
			return r.CreatedAt
		}
	}
	return started
}

// HasPortOrDomain reports whether a service is meant to serve clients outside the cluster.
func HasPortOrDomain(spec *swarm.ServiceSpec) bool {
	return cluster.HasDomain(spec.Labels) || spec.EndpointSpec != nil && len(spec.EndpointSpec.Ports) > 0
}

func restartsAlways(p *swarm.RestartPolicy) bool {
	return p == nil || p.Condition == "" || p.Condition == swarm.RestartPolicyConditionAny
}
