package converge

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/domain"
	"github.com/miniswarm/miniswarm/internal/statuscode"
)

// Without --timeout, these limits end the wait for a service that cannot run. See docs/services.md, Waiting for a
// deployment.
const (
	// maxFailures is how often one replica may fail.
	maxFailures = 4
	// minFailingTime gives replicas with a short restart delay more attempts.
	minFailingTime = 10 * time.Second
	// maxBlockedTime is how long replicas may wait for a node or a restart while nothing else happens.
	maxBlockedTime = 30 * time.Second
	// volumeGrace lets the services that were created together with a service show where a shared volume is.
	volumeGrace = 2 * time.Second
)

var (
	errKeepsFailing = errors.New("a replica keeps failing")
	errNoRestart    = errors.New("a replica failed, and its restart policy allows no further attempt")
	errBlocked      = errors.New("its replicas are stuck waiting to start")
	errNoDomainPort = errors.New("its domain leads to no port")
	errNeedsData    = errors.New("a replica does not start without its data")
)

// serviceMonitor follows the tasks of one service, and decides when it makes no sense to wait for them any longer.
type serviceMonitor struct {
	// judged is set once an update was seen that is judged by its error rate.
	judged atomic.Bool
	// patient ends the wait only for failures that are final.
	patient bool

	states       map[string]taskState // of the last call, by task id
	changed      time.Time            // when states last changed
	failures     map[string]int       // by slot
	failingSince time.Time            // by this machine's clock
	firstFailure time.Time            // by the managers' clock
	// lastFailed is kept here because the task history may be too short to have it later.
	lastFailed *swarm.Task
}

type taskState struct {
	slot  string
	state swarm.TaskState
	// attempt is set for a task that is to run, or soon will be.
	attempt bool
}

func newServiceMonitor(ctx context.Context) *serviceMonitor {
	return &serviceMonitor{patient: timeout.IsSet(ctx), failures: make(map[string]int)}
}

// check is like observe, but does not count failures while other services of the same command are still starting.
// Many programs exit until their database is there.
func (m *serviceMonitor) check(ctx context.Context, w Waiter, svc swarm.Service, tasks []swarm.Task) error {
	before := maps.Clone(m.failures)
	err := m.observe(svc, tasks, time.Now())
	starting := func(id string) bool { return id != svc.ID && startsSince(ctx, w.Client, id, m.firstFailure) }
	if !maps.Equal(before, m.failures) && slices.ContainsFunc(w.Written, starting) {
		for slot := range m.failures {
			m.failures[slot] = 0
		}
		return nil
	}
	return err
}

// startsSince reports whether a task of a service has been starting ever since a time.
func startsSince(ctx context.Context, cl client.APIClient, id string, since time.Time) bool {
	tasks, err := tasklist.Get(ctx, cl, "service", id)
	return err == nil && slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return inProgress(t) && !t.CreatedAt.After(since)
	})
}

// observe takes the tasks that have the service's present spec. It returns why to stop waiting, or nil.
func (m *serviceMonitor) observe(svc swarm.Service, tasks []swarm.Task, now time.Time) error {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return isObsolete(svc, t) })
	failures := m.record(svc, tasks, now)
	current := tasklist.NewestBySlot(tasks)
	quiet := now.Sub(m.changed)
	policy := svc.Spec.TaskTemplate.RestartPolicy
	limited := policy != nil &&
		(policy.Condition == swarm.RestartPolicyConditionNone || policy.MaxAttempts != nil && *policy.MaxAttempts > 0)
	// An older failure may be on a node that no longer counts.
	justFailed := func(t swarm.Task) bool {
		_, seen := m.failures[tasklist.SlotOf(t)]
		return seen && tasklist.HasFailed(t)
	}
	switch {
	// An update has its own rules for failures. The managers say when a job has failed for good.
	case limited && !IsUpdating(svc) && svc.JobStatus == nil && quiet >= restartTimeout &&
		slices.ContainsFunc(current, justFailed):
		return errNoRestart
	case svc.UpdateStatus == nil && slices.ContainsFunc(current, lacksDomainPort) &&
		domain.CheckPorts(domain.Of(&svc.Spec), nil) != nil: // the task may be older than the domain's port
		return errNoDomainPort
	case quiet >= volumeGrace && slices.ContainsFunc(current, needsDecision):
		return errNeedsData
	case m.patient:
		return nil
	case failures >= maxFailures && now.Sub(m.failingSince) >= minFailingTime && (!limited || hasWindow(policy)):
		return errKeepsFailing
	case quiet >= maxBlockedTime+stopGracePeriod(svc) && isBlocked(svc, current):
		return errBlocked
	}
	return nil
}

// needsDecision reports whether a task waits until a person says which data it is to start with.
func needsDecision(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStatePending && statuscode.First(t.Status.Err,
		statuscode.VolumeUndecided, statuscode.VolumeLost, statuscode.VolumeExcluded) != nil
}

// lacksDomainPort reports whether a task was rejected because its image has no port for a domain.
func lacksDomainPort(t swarm.Task) bool { return statuscode.NoDomainPort.In(t.Status.Err) }

// hasWindow reports whether a policy forgets attempts, and so may never use them up.
func hasWindow(p *swarm.RestartPolicy) bool { return p.Window != nil && *p.Window > 0 }

// record notes the tasks' states. Of the slots that have just failed, it returns the highest number of failures.
func (m *serviceMonitor) record(svc swarm.Service, tasks []swarm.Task, now time.Time) (failures int) {
	count := func(slot string) {
		if m.failingSince.IsZero() {
			m.failingSince = now
		}
		m.failures[slot]++
		failures = max(failures, m.failures[slot])
	}
	states := make(map[string]taskState, len(tasks))
	for _, t := range tasks {
		attempt := !tasklist.HasEnded(t.Status.State) && t.DesiredState != swarm.TaskStateShutdown
		slot := tasklist.SlotOf(t)
		if svc.Spec.Mode.ReplicatedJob != nil { // its slots begin at 0
			slot = strconv.Itoa(t.Slot)
		}
		states[t.ID] = taskState{slot, t.Status.State, attempt}
		old := m.states == nil && t.UpdatedAt.Before(svc.UpdatedAt) // it failed before this command
		if !endedEarly(t) || old || tasklist.HasEnded(m.states[t.ID].state) {
			continue
		}
		count(slot)
		if m.firstFailure.IsZero() {
			m.firstFailure = t.UpdatedAt
		}
		if m.lastFailed == nil || !t.UpdatedAt.Before(m.lastFailed.UpdatedAt) {
			m.lastFailed = &t
		}
	}
	for id, was := range m.states {
		if _, ok := states[id]; !ok && was.attempt { // without a task history, a failed task just disappears
			count(was.slot)
		}
	}
	if m.states == nil {
		failures = 0 // the replica may have recovered since
	}
	if m.states == nil || !maps.Equal(states, m.states) {
		m.changed = now
	}
	m.states = states
	return failures
}

// isObsolete reports whether a task belongs to a replica that was removed, or to an earlier run of a job.
func isObsolete(svc swarm.Service, t swarm.Task) bool {
	return t.DesiredState == swarm.TaskStateRemove ||
		svc.JobStatus != nil && t.JobIteration != nil && *t.JobIteration != svc.JobStatus.JobIteration
}

// endedEarly reports whether a task failed, or exited with 0 although it was to keep running.
func endedEarly(t swarm.Task) bool {
	p := t.Spec.RestartPolicy
	permanent := t.JobIteration == nil &&
		(p == nil || p.Condition == "" || p.Condition == swarm.RestartPolicyConditionAny)
	return tasklist.HasFailed(t) || permanent && t.Status.State == swarm.TaskStateComplete
}

// inProgress reports whether a node works on a task: it pulls the image, waits for the health check, or runs a job.
func inProgress(t swarm.Task) bool {
	switch t.Status.State {
	case swarm.TaskStateAssigned, swarm.TaskStateAccepted, swarm.TaskStatePreparing, swarm.TaskStateStarting:
		return t.DesiredState != swarm.TaskStateShutdown
	case swarm.TaskStateRunning:
		return t.JobIteration != nil
	}
	return false
}

// isBlocked reports whether replicas are missing and no node works on any of them.
func isBlocked(svc swarm.Service, current []swarm.Task) bool {
	if len(current) == 0 {
		return svc.Spec.Mode.Global != nil || IsUpdating(svc)
	}
	return !slices.ContainsFunc(current, inProgress) && slices.ContainsFunc(current, func(t swarm.Task) bool {
		if tasklist.HasFailed(t) {
			return !IsUpdating(svc) // an update may be in its delay
		}
		return t.Status.State != swarm.TaskStateRunning && !tasklist.HasEnded(t.Status.State) &&
			t.DesiredState != swarm.TaskStateShutdown
	})
}

// IsUpdating reports whether an update or a rollback of the service is under way.
func IsUpdating(svc swarm.Service) bool {
	u := svc.UpdateStatus
	return u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted)
}

// stopGracePeriod returns how long a new task may have to wait for the task that it replaces. The default period is
// well within maxBlockedTime.
func stopGracePeriod(svc swarm.Service) time.Duration {
	if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		return *c.StopGracePeriod
	}
	return 0
}
