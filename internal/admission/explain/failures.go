package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file adds a task's history to "service explain": the task that it replaces, and earlier failures in its slot.

// replacement says which node has lost the task that t replaces, or returns "".
func (e *Explainer) replacement(t *cluster.Task, recorded []orchestrator.Decision) string {
	for _, d := range recorded {
		lost := statuscode.First(d.Reason, statuscode.NodeDown, statuscode.NodeDrained, statuscode.EngineLost)
		if d.Kind == orchestrator.Restart && lost != nil {
			return "replaces a task: " + d.Reason
		}
		if d.StopsFirst {
			return d.Reason
		}
	}
	old := e.snap.Task(t.Replaces)
	if old == nil || old.NodeID == "" || old.NodeID == t.NodeID {
		return ""
	}
	text := "replaces a task on " + e.snap.NodeName(old.NodeID)
	switch n := e.snap.Node(old.NodeID); {
	case n == nil:
		return text + ", a node that was removed"
	case n.Status.State == swarm.NodeStateDown:
		return text + ", which is down"
	case n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return text + ", which is drained"
	}
	return ""
}

// earlierFailures returns a sentence about the tasks that failed before t in the same slot, or "" if there are none.
// The cluster keeps few old tasks, so that more may have failed.
func (e *Explainer) earlierFailures(t *cluster.Task) string {
	svc := e.snap.Service(t.ServiceID)
	if svc == nil {
		return ""
	}
	slot := e.snap.TasksOfSlot(svc.ID, t.Slot)
	if m := svc.Spec.Mode; m.Global != nil || m.GlobalJob != nil {
		slot = e.snap.TasksOfNode(t.NodeID)
	}
	n := 0
	var latest *cluster.Task
	for old := range slot {
		if old.ServiceID != svc.ID || !hasFailed(old) || old.ID == t.ID || old.CreatedAt.After(t.CreatedAt) ||
			jobs.Is(svc.Spec.Mode) && !jobs.InCurrentRun(svc, old) {
			continue
		}
		n++
		if latest == nil || old.Status.Timestamp.After(latest.Status.Timestamp) {
			latest = old
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%s failed before, the last one on %s %s: %s", humanize.Count(n, "task"),
		e.snap.NodeName(latest.NodeID), e.ago(latest.Status.Timestamp), failureText(latest))
}

func failureText(t *cluster.Task) string {
	if t.Status.Err == "" {
		return string(t.Status.State)
	}
	return t.Status.Err
}

// ago words a time as the docker command does: "5 minutes ago".
func (e *Explainer) ago(at time.Time) string {
	return strings.ToLower(units.HumanDuration(e.now.Sub(at))) + " ago"
}
