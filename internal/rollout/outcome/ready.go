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

// crashLoop returns how long a task must run to show that the crash loop of its slot is over, 0 if there was none.
func crashLoop(t swarm.Task, all []swarm.Task) (proof time.Duration) {
	const window = tasktime.CrashWindow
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

// domainsChanged reports whether the last change of a service has changed its domains. That replaces no task, so the
// time for which replicas have run before says nothing.
func domainsChanged(svc swarm.Service) bool {
	return svc.PreviousSpec != nil && svc.PreviousSpec.Labels[cluster.LabelDomain] != svc.Spec.Labels[cluster.LabelDomain]
}

// Counts are numbers of replicas. The steady ones have run for the monitor period.
type Counts struct {
	Needed, Running, Steady, Complete int
}

// count counts the [Current] tasks.
func (r Rollout) count() Counts {
	svc, current := r.Service, Current(r.Service, r.Tasks)
	crashes := make(map[string][]swarm.Task) // by slot
	for _, t := range r.Tasks {
		if EndedEarly(t) {
			crashes[SlotOf(t)] = append(crashes[SlotOf(t)], t)
		}
	}
	c := Counts{Needed: Needed(svc, max(len(current), 1))}
	if svc.Spec.Mode.Global != nil && svc.ServiceStatus != nil && IsUpdating(svc) {
		c.Needed = max(c.Needed, int(svc.ServiceStatus.DesiredTasks)) // some nodes have no up-to-date task yet
	}
	for _, t := range current {
		switch {
		case t.Status.State == swarm.TaskStateComplete && !EndedEarly(t):
			c.Complete++
		case t.Status.State == swarm.TaskStateRunning && isWanted(t):
			c.Running++
			if !Unreachable(t) && svc.JobStatus == nil && r.isSteady(t, crashes[SlotOf(t)]) {
				c.Steady++
			}
		}
	}
	return c
}

// isSteady reports whether a task has run long enough. crashes are the failed tasks of its slot, oldest first.
func (r Rollout) isSteady(t swarm.Task, crashes []swarm.Task) bool {
	since, needed := r.latest(t.Status.Timestamp), max(Monitor(r.Service), r.MinUptime)
	if domainsChanged(r.Service) && t.CreatedAt.Before(r.Since) && !r.Service.UpdatedAt.Before(r.Since) {
		since = r.latest(since, r.Service.UpdatedAt)
	}
	if len(crashes) > 0 && crashes[0].CreatedAt.Before(r.Since) && r.ownUpdate().State == "" {
		needed = max(needed, crashLoop(t, crashes)) // the rollout has changed nothing that could end the loop
	}
	return r.Now.Sub(since) >= needed
}

// isReady reports whether enough replicas work. update is the state of the rollout's update, if it has one.
func (r Rollout) isReady(c Counts, update swarm.UpdateState) bool {
	good := c.Steady + c.Complete
	if c.Needed <= good && c.Running <= c.Needed {
		return true
	}
	// An update may tolerate failures, but a service without a working replica is not ready. That an update is
	// complete does not show that it tolerates them: replicas also fail after its monitor period.
	config := cmp.Or(r.Service.Spec.UpdateConfig, &swarm.UpdateConfig{})
	return update == swarm.UpdateStateCompleted && good > 0 && r.MinUptime == 0 &&
		(config.FailureAction == swarm.UpdateFailureActionContinue ||
			float32(c.Needed-good)/float32(c.Needed) <= config.MaxFailureRatio)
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
