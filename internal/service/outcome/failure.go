package outcome

import (
	"errors"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// These limits end the wait for a service that cannot run. A task that a node works on has none: its pull, its health
// check and its update have their own. See docs/reference/services.md, Waiting for a deployment.
const (
	// maxFailures is how often one replica may fail.
	maxFailures = 4
	// minFailingTime gives replicas with a short restart delay more attempts.
	minFailingTime = 10 * time.Second
	// maxBlockedTime is how long replicas may wait for a node or a restart while nothing else happens.
	maxBlockedTime = 30 * time.Second
	// volumeGrace lets the services that were created together with a service show where a shared volume is.
	volumeGrace = 2 * time.Second
	// RestartTimeout is how long after the end of a task its replacement may appear. The replacement appears at once,
	// even if the restart policy has a delay; so if there is none after this time, all attempts are used up.
	RestartTimeout = 5 * time.Second
)

// The reasons for which a service fails.
var (
	ErrKeepsFailing = errors.New("a replica keeps failing")
	ErrNoRestart    = errors.New("a replica failed, and its restart policy allows no further attempt")
	ErrBlocked      = errors.New("its replicas are stuck waiting to start")
	ErrNoDomainPort = errors.New("its domain leads to no port")
	ErrPortClosed   = errors.New("the port of its domain does not open")
	ErrStillHeld    = errors.New("a replica does not do what the old ones did")
	ErrNeverHealthy = errors.New("a replica did not become healthy")
	ErrNeedsData    = errors.New("a replica does not start without its data")
)

// Course is what has happened to the tasks of a service since it was written.
type Course struct {
	// Failures is the highest number of failures of a replica that has just failed.
	Failures int
	// HasFailed reports whether the replica in a slot has failed at all.
	HasFailed func(slot string) bool
	// Failing is the time since the first failure, Quiet the time since a task last changed its state.
	Failing, Quiet time.Duration
	// Patient counts only failures that are final. A command with --timeout is.
	Patient bool
}

// Failure returns why it makes no sense to wait any longer for a service that is not ready, or nil. None of the tasks
// is obsolete.
func Failure(svc swarm.Service, tasks []swarm.Task, c Course) error {
	current := NewestBySlot(tasks)
	policy := svc.Spec.TaskTemplate.RestartPolicy
	limited := policy != nil &&
		(policy.Condition == swarm.RestartPolicyConditionNone || policy.MaxAttempts != nil && *policy.MaxAttempts > 0)
	// An older failure may be on a node that no longer counts.
	justFailed := func(t swarm.Task) bool { return HasFailed(t) && c.HasFailed(SlotOf(t)) }
	timeout, held := settings.ReadyTimeoutOf(svc.Spec.Labels), func(t swarm.Task) bool { return Held(&t) }
	timedOut := func(t swarm.Task) bool {
		return justFailed(t) && !t.CreatedAt.Before(svc.UpdatedAt) && t.UpdatedAt.Sub(t.CreatedAt) >= timeout
	}
	switch {
	// An update has its own rules for failures. The managers say when a job has failed for good.
	case limited && !IsUpdating(svc) && svc.JobStatus == nil && c.Quiet >= RestartTimeout &&
		slices.ContainsFunc(current, justFailed):
		return ErrNoRestart
	case svc.UpdateStatus == nil && slices.ContainsFunc(current, lacksDomainPort) &&
		domain.CheckPorts(domain.Of(&svc.Spec), nil) != nil: // the task may be older than the domain's port
		return ErrNoDomainPort
	case c.Quiet >= volumeGrace && slices.ContainsFunc(current, NeedsDecision):
		return ErrNeedsData
	case c.Patient:
		return nil
	case timeout > 0 && !IsUpdating(svc) && slices.ContainsFunc(tasks, timedOut) &&
		slices.ContainsFunc(current, lacksHealth): // each further attempt would take as long
		return ErrNeverHealthy
	case c.Failures >= maxFailures && c.Failing >= minFailingTime && (!limited || hasWindow(policy)):
		return ErrKeepsFailing
	case c.Quiet >= maxBlockedTime+stopGracePeriod(svc)+finishTime(svc, current) && isBlocked(svc, current):
		return ErrBlocked
	case c.Quiet >= max(timeout, RestartTimeout) && slices.ContainsFunc(current, Unreachable):
		return ErrPortClosed
	case timeout > 0 && c.Quiet >= max(timeout, RestartTimeout) && svc.UpdateStatus == nil &&
		slices.ContainsFunc(current, held): // it outlives its timeout, and no update is left that could fail
		return ErrStillHeld
	}
	return nil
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
// well within maxBlockedTime.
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
