// Package outcome judges a service that was created or updated: it is ready, it has failed, or it is too early to say.
//
// A command that waits and the leader that keeps the history of a stack both ask here, so a deployment ends alike with
// and without --detach. Both pass the service and its up-to-date tasks as clients see them. Only their sources of time
// differ: a command measures by its own clock, and the leader reads the times of the stored tasks.
package outcome

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
)

// Monitor returns how long a replica must have run to be steady.
func Monitor(svc swarm.Service) time.Duration {
	return cmp.Or(cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{}).Monitor, tasktime.DefaultMonitor)
}

// CrashLoop returns how long a task must run to show that the crash loop of its slot is over, 0 if there was none.
func CrashLoop(t swarm.Task, all []swarm.Task) (proof time.Duration) {
	const window = 5 * time.Minute
	crashes := 0
	for _, o := range all {
		if SlotOf(o) == SlotOf(t) && EndedEarly(o) && t.CreatedAt.Sub(o.CreatedAt).Abs() < window {
			crashes, proof = crashes+1, max(proof, min(window, 2*o.Status.Timestamp.Sub(o.CreatedAt)))
		}
	}
	if crashes < 2 {
		return 0
	}
	return proof
}

// DomainsChanged reports whether the last change of a service has changed its domains. That replaces no task, so the
// time for which replicas have run before says nothing.
func DomainsChanged(svc swarm.Service) bool {
	return svc.PreviousSpec != nil && svc.PreviousSpec.Labels[cluster.LabelDomain] != svc.Spec.Labels[cluster.LabelDomain]
}

// Counts are numbers of replicas. The steady ones have run for the monitor period.
type Counts struct {
	Needed, Running, Steady, Complete int

	config swarm.UpdateConfig // says how many may fail in an update
}

// Count counts the [Current] tasks of a service. It calls ranFor for each one that runs and can be reached.
func Count(svc swarm.Service, current []swarm.Task, ranFor func(swarm.Task) time.Duration) Counts {
	c := Counts{Needed: Needed(svc, max(len(current), 1))}
	c.config = *cmp.Or(svc.Spec.UpdateConfig, &c.config)
	if svc.Spec.Mode.Global != nil && svc.ServiceStatus != nil && IsUpdating(svc) {
		c.Needed = max(c.Needed, int(svc.ServiceStatus.DesiredTasks)) // some nodes have no up-to-date task yet
	}
	for _, t := range current {
		switch {
		case t.Status.State == swarm.TaskStateComplete && !EndedEarly(t):
			c.Complete++
		case t.Status.State == swarm.TaskStateRunning && isWanted(t):
			c.Running++
			if !Unreachable(t) && ranFor(t) >= Monitor(svc) && svc.JobStatus == nil {
				c.Steady++
			}
		}
	}
	return c
}

// Ready reports whether the service works. update is the state of the update that the deployment has started, if any.
func (c Counts) Ready(update swarm.UpdateState) bool {
	good := c.Steady + c.Complete
	// An update may tolerate failures, but a service without a working replica is not ready. That an update is
	// complete does not show that it tolerates them: replicas also fail after its monitor period.
	tolerated := good > 0 && (c.config.FailureAction == swarm.UpdateFailureActionContinue ||
		float32(c.Needed-good)/float32(c.Needed) <= c.config.MaxFailureRatio)
	return c.Needed <= good && c.Running <= c.Needed || update == swarm.UpdateStateCompleted && tolerated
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
