package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// After an election, the monitor period may be over before the node has reported a crash.
func TestAnUpdateCompletesOnlyWhenItsNodeHasConfirmedIt(t *testing.T) {
	for _, want := range []swarm.UpdateState{swarm.UpdateStateCompleted, swarm.UpdateStatePaused} {
		s := newSim(t)
		s.runScript("node add n1\n\nservice web replicas=1\n\nrun 1s\n\nservice web image=app:2\n\nrun 1s")
		started := s.now
		s.planner.Confirmed = func(string, time.Time) time.Time { return time.Time{} }
		state := func() swarm.UpdateState { return s.state.Snapshot().Service("web").UpdateStatus.State }
		if s.run(20 * time.Second); state() != swarm.UpdateStateUpdating {
			t.Fatalf("without news from the node, the update is %s", state())
		}
		for task := range s.state.Snapshot().TasksOfService("web") {
			if task.Running() && want == swarm.UpdateStatePaused {
				s.commit(cluster.PatchTask(task.ID, cluster.TaskPatch{
					Status: &swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: started}, AppliedAt: s.now,
				}))
			}
		}
		s.planner.Confirmed = func(string, time.Time) time.Time { return s.now }
		if s.run(2 * time.Second); state() != want {
			t.Errorf("the update is %s, want %s", state(), want)
		}
	}
}
