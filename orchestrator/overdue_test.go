package orchestrator

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func (s *sim) reportError(t *cluster.Task, state swarm.TaskState, text string) {
	s.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{
		Status: &swarm.TaskStatus{State: state, Err: text, Timestamp: s.now}, AppliedAt: s.now,
	}))
}

func (s *sim) servingReplicas() (n int) {
	for t := range s.state.Snapshot().TasksOfService("web") {
		if t.Running() {
			n++
		}
	}
	return n
}

func TestAnOverdueReplicaFailsTheUpdateAndIsRetriedFirst(t *testing.T) {
	for order, serving := range map[string]int{"stop-first": 2, "start-first": 3} {
		for _, next := range []string{"app:2", "app:3"} {
			s, first := heldUpdate(t, "order="+order, func(*swarm.ServiceSpec) {})
			s.reportError(first, swarm.TaskStateStarting, statuscode.HealthOverdue.Text(""))
			got := s.runScript("after 1m")
			snap := s.state.Snapshot()
			if !strings.Contains(got, "paused") || !snap.Task(first.ID).Wanted() ||
				!NeedsRetry(snap, snap.Service("web"), true) {
				t.Fatal(order, got, s.table())
			}
			got = s.runScript("freeze app:3\n\nservice web image=" + next + "\n\nafter 1m")
			if old := s.state.Snapshot().Task(first.ID); old != nil && old.Wanted() || s.servingReplicas() != serving {
				t.Error(order, next, got, s.table())
			}
		}
	}
}
