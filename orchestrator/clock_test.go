package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// TestFutureTimesDoNotDelayTasks has a leader whose clock is an hour ahead. It starts a restart and an update, and a
// leader with the right time continues them without an hour's delay.
func TestFutureTimesDoNotDelayTasks(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	delay := 5 * time.Second
	s.setService("web", func(c *cluster.Service) {
		two := uint64(2)
		c.Spec.Mode.Replicated.Replicas = &two
		c.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: &delay}
		c.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Delay: 2 * time.Second, Monitor: time.Second}
	})
	s.run(time.Second)
	right := s.now
	s.now = s.now.Add(time.Hour)
	if !s.end("web", "1", swarm.TaskStateFailed, "it ends") {
		t.Fatal("nothing ran")
	}
	s.settle()
	s.setService("web", func(c *cluster.Service) { c.Spec.TaskTemplate.ContainerSpec.Image = "app:2" })
	s.settle()

	s.now = right
	s.planner.Reset(s.state.Snapshot())
	s.run(30 * time.Second)
	n := 0
	for task := range s.state.Snapshot().TasksOfService("web") {
		if task.Running() && task.Spec.ContainerSpec.Image == "app:2" {
			n++
		}
	}
	if u := s.state.Snapshot().ServiceNamed("web").UpdateStatus; n != 2 || u == nil ||
		u.State != swarm.UpdateStateCompleted {
		t.Errorf("%d of 2 replicas run after half a minute, the update is %+v\n%s", n, u, s.take())
	}
}

// TestWaitDoesNotStartAgain checks that a wait ends in time, also when a stored time that was in the future has passed.
func TestWaitDoesNotStartAgain(t *testing.T) {
	begin := time.Unix(1000, 0)
	c := clock{now: begin}
	ahead := begin.Add(5 * time.Second)
	for _, later := range []time.Duration{0, time.Second, 5 * time.Second, time.Hour} {
		c.now = begin.Add(later)
		if got := c.clampTime(ahead); !got.Equal(begin) {
			t.Errorf("%v later a wait is counted from %v, want %v", later, got, begin)
		}
	}
	if got := c.clampTime(begin.Add(-time.Second)); !got.Equal(begin.Add(-time.Second)) {
		t.Errorf("what is past is counted from %v", got)
	}
}

// whileClockIsAhead makes changes during a second in which the leader's clock is 100 days ahead.
func (s *sim) whileClockIsAhead(change func()) {
	s.run(time.Second)
	right := s.now
	s.now = right.AddDate(0, 0, 100)
	change()
	s.settle()
	s.now = right.Add(time.Second)
}

func TestRestartsGoOnAfterTheClockIsCorrected(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	s.setService("web", func(c *cluster.Service) {
		c.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{
			Delay: new(5 * time.Second), MaxAttempts: new(uint64(1)), Window: new(time.Minute),
		}
	})
	s.whileClockIsAhead(func() { s.end("web", "1", swarm.TaskStateFailed, "in the future") })
	for i := range 4 {
		s.run(2 * time.Minute)
		if !s.end("web", "1", swarm.TaskStateFailed, "later") {
			t.Fatalf("no restart after failure %d\n%s", i+1, s.take())
		}
	}
	for task := range s.state.Snapshot().Tasks() {
		if task.Status.Err == "in the future" {
			t.Error("the history keeps the oldest failure instead of a newer one")
		}
	}
}

func TestUpdateIsMonitoredAfterTheClockIsCorrected(t *testing.T) {
	for _, want := range []swarm.UpdateState{swarm.UpdateStateCompleted, swarm.UpdateStatePaused} {
		s := newSim(t)
		s.addNode("n1")
		s.setService("web", func(c *cluster.Service) {
			c.Spec.Mode.Replicated.Replicas = new(uint64(2))
			c.Spec.UpdateConfig = &swarm.UpdateConfig{
				Parallelism: 1, Delay: 10 * time.Second, Monitor: time.Minute, FailureAction: swarm.UpdateFailureActionPause,
			}
		})
		s.whileClockIsAhead(func() {
			s.setService("web", func(c *cluster.Service) { c.Spec.TaskTemplate.ContainerSpec.Image = "app:2" })
		})
		s.run(90 * time.Second) // the second replica is within its monitor period
		if want == swarm.UpdateStatePaused {
			s.end("web", "2", swarm.TaskStateFailed, "exit")
		}
		s.run(2 * time.Minute)
		if got := s.state.Snapshot().ServiceNamed("web").UpdateStatus.State; got != want {
			t.Errorf("the update is %s, want %s\n%s", got, want, s.take())
		}
	}
}

func TestTasksAreOrphanedADayAfterTheClockIsCorrected(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	s.setService("web", func(*cluster.Service) {})
	s.whileClockIsAhead(func() {
		s.down["n1"] = true
		s.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateDown}}))
	})
	for _, want := range []bool{true, false} {
		s.run(orphanAfter * 2 / 3)
		live := false
		for task := range s.state.Snapshot().TasksOfNode("n1") {
			live = live || task.Live()
		}
		if live != want {
			t.Errorf("the node has a live task: %v, want %v", live, want)
		}
	}
}
