package converge

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
)

// serviceMonitor follows the tasks of one service, so that [outcome.Failure] can say when to stop waiting for them.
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
		return outcome.InProgress(t) && !t.CreatedAt.After(since)
	})
}

// observe takes the tasks that have the service's present spec. It returns why to stop waiting, or nil.
func (m *serviceMonitor) observe(svc swarm.Service, tasks []swarm.Task, now time.Time) error {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return outcome.IsObsolete(svc, t) })
	failures := m.record(svc, tasks, now)
	return outcome.Failure(svc, tasks, outcome.Course{
		Failures: failures, Failing: now.Sub(m.failingSince), Quiet: now.Sub(m.changed), Patient: m.patient,
		HasFailed: func(slot string) bool { _, seen := m.failures[slot]; return seen },
	})
}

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
		slot := outcome.SlotIn(svc, t)
		states[t.ID] = taskState{slot, t.Status.State, attempt}
		old := m.states == nil && t.Version.Index < svc.Version.Index // it failed before this command
		if !outcome.EndedEarly(t) || old || tasklist.HasEnded(m.states[t.ID].state) {
			continue
		}
		count(slot)
		if m.firstFailure.IsZero() {
			m.firstFailure = t.UpdatedAt
		}
		if m.lastFailed == nil || t.Version.Index >= m.lastFailed.Version.Index {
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
