package explain

import (
	"fmt"
	"iter"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file writes the lines of "service explain" about replicas that are no longer restarted, and about a handover:
// the period in which a slot has both an old task and the new one that replaces it.

// writeEnded names the replicas that have ended for good. They have no current task.
func writeEnded(b *strings.Builder, snap *cluster.Snapshot, svc *cluster.Service) {
	ended := orchestrator.EndedReplicas(snap, svc)
	if n := len(ended.Done); n > 0 {
		fmt.Fprintf(b, "%s completed; the next run is when the service changes.\n", humanize.Count(n, "task"))
	}
	for i, t := range ended.GivenUp {
		if i == DefaultTasks {
			fmt.Fprintf(b, "and %d more that are no longer restarted\n", len(ended.GivenUp)-i)
			break
		}
		fmt.Fprintf(b, "%s.%s is no longer restarted: %s\n", svc.Spec.Name, t.SlotName(), orchestrator.WhyGivenUp(t))
	}
	if len(ended.GivenUp) > 0 {
		fmt.Fprintf(b, "To try again, run 'miniswarm service update %s'.\n", svc.Spec.Name)
	}
}

// slotOf returns the tasks of t's slot. For a task without a slot it also returns those of other services on its node.
func slotOf(snap *cluster.Snapshot, t *cluster.Task) iter.Seq[*cluster.Task] {
	if t.Slot == 0 && !t.Numbered {
		return snap.TasksOfNode(t.NodeID)
	}
	return snap.TasksOfSlot(t.ServiceID, t.Slot)
}

// handoverRole says which of the two tasks of a slot t is while one replaces the other, and what is awaited. It
// returns "" at other times.
func handoverRole(snap *cluster.Snapshot, t *cluster.Task) string {
	if !t.Wanted() || t.OneOff != nil {
		return ""
	}
	for other := range slotOf(snap, t) {
		switch {
		case other.ID == t.ID || other.ServiceID != t.ServiceID || !isCurrent(other):
		case t.Replaces == other.ID, other.Replaces != t.ID && t.CreatedAt.After(other.CreatedAt):
			return "the new task: " + awaited(t) + "; until then the old one on " +
				snap.NodeName(other.NodeID) + " stays"
		default:
			return "the old task: it stops when the new one can take over"
		}
	}
	return ""
}

// awaited says what a new task must reach before the old one stops.
func awaited(t *cluster.Task) string {
	c := t.Spec.ContainerSpec
	switch {
	case t.DesiredState == swarm.TaskStateReady:
		return "it must have a node, its image and its container, and the update must let it start"
	case t.Running():
		return "it must keep running for the monitor period, because this replica has failed before"
	case c == nil || c.Healthcheck == nil || len(c.Healthcheck.Test) == 0:
		return "it must run, and pass the health check if its image has one"
	case c.Healthcheck.Test[0] == "NONE":
		return "it must run"
	}
	return "it must pass its health check"
}

// besideOldTask completes the reason for t's node. The scheduler does not count the task that t replaces.
func besideOldTask(snap *cluster.Snapshot, t *cluster.Task, why string) string {
	old := snap.Task(t.Replaces)
	if old == nil || old.NodeID != t.NodeID || !old.Live() || !strings.HasPrefix(why, chosenBecause) {
		return why
	}
	return why + ", not counting the task that it replaces"
}
