package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// maxFailures is how often one replica may fail.
const maxFailures = 4

// Failure says why a rollout has failed. The values are part of the API.
type Failure string

// The reasons for which a rollout fails.
const (
	ErrPaused       Failure = "paused"
	ErrRolledBack   Failure = "rolled-back"
	ErrKeepsFailing Failure = "crash-loop"
	ErrNoRestart    Failure = "no-restart"
	ErrBlocked      Failure = "blocked"
	ErrNoDomainPort Failure = "no-domain-port"
	ErrNeedsData    Failure = "needs-data"
	ErrNotReady     Failure = "not-ready"
)

var failureTexts = map[Failure]string{
	ErrPaused:       "its update is paused",
	ErrRolledBack:   "its update failed and was rolled back",
	ErrKeepsFailing: "a replica keeps failing",
	ErrNoRestart:    "a replica failed, and its restart policy allows no further attempt",
	ErrBlocked:      "its replicas are stuck waiting to start",
	ErrNoDomainPort: "its domain has no target port",
	ErrNeedsData:    "a replica does not start without its data",
	ErrNotReady:     "a replica did not become ready within the ready timeout",
}

func (f Failure) Error() string { return cmp.Or(failureTexts[f], string(f)) }

// failure returns why it makes no sense to wait any longer for a service that is not ready, or "". A task that a node
// works on has no limit here: its pull, its health check and its update have their own.
func (r Rollout) failure() Failure {
	svc, current := r.Service, NewestBySlot(r.Tasks)
	changed := r.latest(r.Since, svc.UpdatedAt)
	for _, t := range r.Tasks {
		changed = r.latest(changed, t.CreatedAt, t.Status.Timestamp)
	}
	quiet := r.Now.Sub(changed)
	policy := svc.Spec.TaskTemplate.RestartPolicy
	limited := policy != nil &&
		(policy.Condition == swarm.RestartPolicyConditionNone || policy.MaxAttempts != nil && *policy.MaxAttempts > 0)
	switch {
	// A replacement appears at once, even with a restart delay. Updates and jobs have their own rules for failures.
	case limited && !IsUpdating(svc) && svc.JobStatus == nil && quiet >= tasktime.ResponseTimeout &&
		slices.ContainsFunc(current, r.failedHere):
		return ErrNoRestart
	case svc.UpdateStatus == nil && slices.ContainsFunc(current, lacksDomainPort) &&
		domain.CheckPorts(domain.Of(&svc.Spec), nil) != nil: // the task may be older than the domain's port
		return ErrNoDomainPort
	case quiet >= tasktime.ResponseTimeout && slices.ContainsFunc(current, NeedsDecision):
		return ErrNeedsData
	case r.Patient:
		return ""
	case r.missedReadyTimeout(current, quiet):
		return ErrNotReady
	case (!limited || hasWindow(policy)) && r.isCrashLooping():
		return ErrKeepsFailing
	case quiet >= tasktime.StallTimeout+stopGracePeriod(svc)+finishTime(svc, current) && isBlocked(svc, current):
		return ErrBlocked
	}
	return ""
}

// failedHere reports whether a task has ended early during the rollout.
func (r Rollout) failedHere(t swarm.Task) bool {
	return EndedEarly(t) && !r.latest(t.Status.Timestamp).Before(r.Since)
}

// missedReadyTimeout reports whether a replica is not ready in time, and no update is left that could fail for it.
func (r Rollout) missedReadyTimeout(current []swarm.Task, quiet time.Duration) bool {
	timeout := settings.ReadyTimeoutOf(r.Service.Spec.Labels)
	checked := timeout > 0 && !IsUpdating(r.Service)
	stillWaits := func(t swarm.Task) bool { return Unreachable(t) || checked && Held(&t) }
	if quiet >= max(timeout, tasktime.ResponseTimeout) && slices.ContainsFunc(current, stillWaits) {
		return true
	}
	// A container that never became healthy has been replaced, and each further attempt would take as long.
	timedOut := func(t swarm.Task) bool {
		return HasFailed(t) && !r.latest(t.CreatedAt).Before(r.Since) && t.Status.Timestamp.Sub(t.CreatedAt) >= timeout
	}
	return checked && slices.ContainsFunc(r.Tasks, timedOut) && slices.ContainsFunc(current, lacksHealth)
}

// isCrashLooping reports whether a replica has just failed once too often.
func (r Rollout) isCrashLooping() bool {
	svc := r.Service
	bySlot := make(map[string][]swarm.Task)
	for _, t := range r.Tasks {
		bySlot[SlotIn(svc, t)] = append(bySlot[SlotIn(svc, t)], t)
	}
	written := r.latest(r.Since, svc.UpdatedAt)
	onlyRestarts := !IsUpdating(svc) && svc.JobStatus == nil // updates and jobs create tasks late too
	for _, tasks := range bySlot {
		oldest, newest := tasks[0], tasks[len(tasks)-1]
		failed := slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !r.failedHere(t) })
		// With a short task history, the only trace of the failures is that the slot has lost its first tasks.
		restarts := newest.DesiredState == swarm.TaskStateReady || svc.Spec.Mode.Replicated != nil && InProgress(newest)
		late := func(start time.Time) bool { return r.latest(oldest.CreatedAt).Sub(start) >= tasktime.StallTimeout }
		if restarts && onlyRestarts && late(written) && late(r.peersStarted(oldest.CreatedAt)) {
			return true
		}
		if len(failed) < maxFailures {
			continue
		}
		first, last := failed[len(failed)-maxFailures].Status.Timestamp, failed[len(failed)-1].Status.Timestamp
		if r.Now.Sub(last) <= tasktime.ResponseTimeout && last.Sub(written) >= tasktime.ErrorGrace &&
			first.After(r.peersStarted(failed[0].Status.Timestamp)) {
			return true
		}
	}
	return false
}

// peersStarted returns until when a task of another service was starting that existed at a time. Failures until then do
// not count: many programs exit until their database is there.
func (r Rollout) peersStarted(at time.Time) (until time.Time) {
	if r.Peers == nil {
		return until
	}
	for _, t := range r.Peers() {
		switch {
		case t.CreatedAt.After(at):
		case InProgress(t):
			return r.Now
		case t.Status.State == swarm.TaskStateRunning:
			until = r.latest(until, t.Status.Timestamp)
		}
	}
	return until
}

// lacksHealth reports whether a starting task shows a problem that does not come from its node's own check.
func lacksHealth(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && t.Status.Err != "" && !Held(&t)
}

// lacksDomainPort reports whether a task was rejected because its image has no port for a domain.
func lacksDomainPort(t swarm.Task) bool { return statuscode.NoDomainPort.In(t.Status.Err) }

// hasWindow reports whether a policy forgets attempts, and so may never use them up.
func hasWindow(p *swarm.RestartPolicy) bool { return p.Window != nil && *p.Window > 0 }

// isBlocked reports whether replicas are missing and no node works on any of them.
func isBlocked(svc swarm.Service, current []swarm.Task) bool {
	if len(current) == 0 {
		return svc.Spec.Mode.Global != nil || IsUpdating(svc)
	}
	return !slices.ContainsFunc(current, InProgress) && slices.ContainsFunc(current, func(t swarm.Task) bool {
		if HasFailed(t) {
			return !IsUpdating(svc) // an update may be in its delay
		}
		return t.Status.State != swarm.TaskStateRunning && !cluster.Terminal(t.Status.State) &&
			t.DesiredState != swarm.TaskStateShutdown
	})
}

// stopGracePeriod returns how long a new task may have to wait for the task that it replaces. The default period is
// well within the stall timeout.
func stopGracePeriod(svc swarm.Service) time.Duration {
	if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		return *c.StopGracePeriod
	}
	return 0
}

// finishTime returns how long a task that is ready may have to wait for the open requests of the task that it replaces.
func finishTime(svc swarm.Service, current []swarm.Task) time.Duration {
	if slices.ContainsFunc(current, func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateReady }) {
		return domain.FinishTime(svc.Spec.Labels)
	}
	return 0
}
