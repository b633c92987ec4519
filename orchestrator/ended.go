package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file finds the replicas that have exited and that their restart policy does not replace. It tells those that
// finished their work, such as a migration or another init service of a stack, from those that were given up.

// Done reports whether a task has done its work, as a migration does: it has exited with 0, and its restart policy
// leaves it at that. A task with published ports or domains is meant to serve them, so it is never done.
func Done(t *cluster.Task) bool {
	p := t.Spec.RestartPolicy
	if !hasCompleted(t) || servesTraffic(t) {
		return false
	}
	if p == nil {
		return outcome.FinishedInit(t)
	}
	return p.Condition == swarm.RestartPolicyConditionNone || p.Condition == swarm.RestartPolicyConditionOnFailure
}

// servesTraffic reports whether the task has a domain or a published port.
func servesTraffic(t *cluster.Task) bool {
	if t.NeedsIngress() {
		return true
	}
	return t.Endpoint != nil && len(t.Endpoint.Spec.Ports) > 0
}

// Ended has the last task of each replica that has exited and is not restarted.
type Ended struct {
	// Done are the tasks that have done their work, see [Done].
	Done []*cluster.Task
	// GivenUp are the others. They get a new task when the service is deployed again.
	GivenUp []*cluster.Task
}

// EndedReplicas returns the replicas of a service that have ended for good. It returns none for a job.
func EndedReplicas(snap *cluster.Snapshot, s *cluster.Service) (ended Ended) {
	policy := s.Spec.TaskTemplate.RestartPolicy
	mayBeInit := policy == nil && s.Spec.Labels[cluster.LabelStack] != "" // a finished task outlasts the service's label
	if modeOf(s).job() {
		return ended
	}
	if !MayEnd(policy) && !mayBeInit {
		return ended
	}
	slots := make(map[string][]*cluster.Task)
	var names []string
	for t := range snap.TasksOfService(s.ID) {
		if t.DesiredState == swarm.TaskStateRemove {
			continue
		}
		name := t.SlotName()
		if slots[name] == nil {
			names = append(names, name)
		}
		slots[name] = append(slots[name], t)
	}
	for _, name := range names {
		tasks := slots[name]
		newestFirst(tasks)
		goesOn := func(t *cluster.Task) bool { return t.Wanted() && !cluster.Terminal(t.Status.State) }
		switch last := tasks[0]; {
		case slices.ContainsFunc(tasks, goesOn), mayRestart(last, tasks):
		case Done(last):
			ended.Done = append(ended.Done, last)
		case modeOf(s) != global || expectsTask(snap.Node(last.NodeID)):
			ended.GivenUp = append(ended.GivenUp, last)
		}
	}
	return ended
}

// MayEnd reports whether a restart policy ever leaves a replica without a task.
func MayEnd(p *swarm.RestartPolicy) bool {
	if p == nil {
		return false
	}
	if p.Condition == swarm.RestartPolicyConditionNone || p.Condition == swarm.RestartPolicyConditionOnFailure {
		return true
	}
	return p.MaxAttempts != nil && *p.MaxAttempts > 0
}

// expectsTask reports whether a global service misses something if it has no task on the node.
func expectsTask(n *cluster.Node) bool {
	return n != nil && n.Status.State != swarm.NodeStateDown && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// WhyGivenUp says how one of [Ended.GivenUp] ended, and why it is not restarted.
func WhyGivenUp(t *cluster.Task) string {
	return endReason(t) + "; not restarted: " + whyNoRestart(t)
}
