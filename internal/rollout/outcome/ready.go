package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file decides whether a rollout has succeeded: enough replicas must have completed, or be steady, that is, have
// run for the update's monitor period without being in a crash loop.

// Monitor returns how long a replica must have run to be steady.
func Monitor(svc swarm.Service) time.Duration {
	return cmp.Or(cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{}).Monitor, cluster.DefaultMonitor)
}

// domainsChanged reports whether the last change of a service has changed its domains. That replaces no task, so the
// time for which replicas have run before says nothing.
func domainsChanged(svc swarm.Service) bool {
	return svc.PreviousSpec != nil && settings.RoutingDiffers(svc.PreviousSpec.Labels, svc.Spec.Labels)
}

// Counts are numbers of replicas. The steady ones have run for the monitor period. A program that exits and is
// restarted by design, such as a periodic cleanup, counts as complete between two runs.
type Counts struct {
	Needed, Running, Steady, Complete int
}

// count counts the [Current] tasks.
func (r evaluation) count() Counts {
	svc, current := r.Service, Current(r.Service, r.tasks)
	c := Counts{Needed: Needed(svc, max(len(current), 1))}
	if svc.Spec.Mode.Global != nil && svc.ServiceStatus != nil && IsUpdating(svc) {
		c.Needed = max(c.Needed, int(svc.ServiceStatus.DesiredTasks)) // some nodes have no up-to-date task yet
	}
	for _, t := range current {
		switch {
		case t.Status.State == swarm.TaskStateComplete && !EndedEarly(t), r.historyOf(t).IsResting(t):
			c.Complete++
		case t.Status.State == swarm.TaskStateRunning && isWanted(t):
			c.Running++
			if !Unreachable(t) && svc.JobStatus == nil && r.isSteady(t) && r.isConfirmed(t) {
				c.Steady++
			}
		}
	}
	return c
}

// isSteady reports whether a task has run long enough to show that it works. r.Since is when the rollout began.
func (r evaluation) isSteady(t swarm.Task) bool {
	if r.historyOf(t).Repeats { // it exits by design, perhaps sooner than the monitor period ends
		return true
	}
	return !r.Now.Before(r.steadyAt(t))
}

// isConfirmed reports whether the node of a steady task has confirmed that uptime. Silence may hide a crash.
func (r evaluation) isConfirmed(t swarm.Task) bool {
	if r.Confirmed == nil || r.historyOf(t).Repeats {
		return true
	}
	wanted := r.steadyAt(t)
	until := r.Confirmed(t.NodeID, wanted)
	if until.IsZero() { // an election must not put in doubt what was steady before the rollout
		until = r.Since
	}
	return !until.Before(wanted)
}

// steadyAt returns when a running task becomes steady.
func (r evaluation) steadyAt(t swarm.Task) time.Time {
	h, since := r.historyOf(t), r.latest(t.Status.Timestamp)
	predatesChange := t.CreatedAt.Before(r.Since) && !r.Service.UpdatedAt.Before(r.Since)
	if domainsChanged(r.Service) && predatesChange {
		since = r.latest(since, r.Service.UpdatedAt)
	}
	// AwaitsExit is set for a migration, for which running is no success.
	needed := max(Monitor(r.Service), r.MinUptime, r.AwaitsExit)
	// If the replica's last exit was in a task of this rollout, t must outlive that task to rule out the same crash.
	followsNewExit := h.suspect != nil && !r.latest(h.suspect.CreatedAt).Before(r.Since)
	if wasCrashLoop := len(h.RecentCrashes(r.Now)) > 1; followsNewExit || wasCrashLoop {
		needed = max(needed, h.recoveryTime())
	}
	return since.Add(needed)
}

// isReady reports whether enough replicas work. update is the state of the rollout's update, if it has one.
func (r evaluation) isReady(c Counts, update swarm.UpdateState) bool {
	good := c.Steady + c.Complete
	if c.Needed <= good && c.Running <= c.Needed {
		return true
	}
	// An update may tolerate failures, but a service without a working replica is not ready. MinUptime is set to see
	// whether a failed release has recovered, which takes all replicas.
	if update != swarm.UpdateStateCompleted || good == 0 || r.MinUptime != 0 {
		return false
	}
	// That an update is complete does not show that it tolerates failures: replicas also fail after its monitor period.
	config := cmp.Or(r.Service.Spec.UpdateConfig, &swarm.UpdateConfig{})
	return config.FailureAction == swarm.UpdateFailureActionContinue ||
		float32(c.Needed-good)/float32(c.Needed) <= config.MaxFailureRatio
}

// isHandingOver reports whether an outdated task may still get requests beside its running replacement. After a failed
// attempt, start-first keeps that task until the new one is steady, and only then do the nodes take it out of their
// routes. The wait for them is short, so that a task that stops slowly, or whose node is down, holds up no rollout.
func (r evaluation) isHandingOver() bool {
	routingTime := min(Monitor(r.Service), reactionTime)
	return slices.ContainsFunc(r.Outdated, func(old *cluster.Task) bool {
		mayGetRequests := old.Wanted() || r.Now.Sub(r.latest(old.UpdatedAt)) < routingTime
		if statuscode.CauseOf(old) == cluster.CauseStopping {
			return false // the signal comes after the routes have changed
		}
		return mayGetRequests && slices.ContainsFunc(r.slots[SlotIn(r.Service, old.Task)], (*cluster.Task).Running)
	})
}

// Needed returns how many tasks a replicated service or job needs, or else the fallback.
func Needed(svc swarm.Service, fallback int) int {
	switch m := svc.Spec.Mode; {
	case m.Replicated != nil && m.Replicated.Replicas != nil:
		return int(*m.Replicated.Replicas)
	case m.ReplicatedJob != nil && m.ReplicatedJob.TotalCompletions != nil:
		return int(*m.ReplicatedJob.TotalCompletions)
	}
	return fallback
}

// IsStopped reports whether a service is scaled to 0.
func IsStopped(spec *swarm.ServiceSpec) bool {
	mode := spec.Mode.Replicated
	return mode != nil && mode.Replicas != nil && *mode.Replicas == 0
}
