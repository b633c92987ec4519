package orchestrator

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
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

func TestAnOverdueReplicaHoldsTheUpdateAndIsReplacedFirst(t *testing.T) {
	for order, serving := range map[string]int{"stop-first": 2, "start-first": 3} {
		s, first := heldUpdate(t, "order="+order, func(*swarm.ServiceSpec) {})
		s.report(first, swarm.TaskStateStarting, cluster.CauseHealthOverdue)
		got := s.runScript("after 4m")
		if strings.Contains(got, "paused") || !s.state.Snapshot().Task(first.ID).Wanted() {
			t.Fatal(order, got, s.table())
		}
		got = s.runScript("freeze app:3\n\nservice web image=app:3\n\nafter 1m")
		if old := s.state.Snapshot().Task(first.ID); old != nil && old.Wanted() || s.servingReplicas() != serving {
			t.Error(order, got, s.table())
		}
	}
}
