package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestAReplacementWaitsForASlowStop(t *testing.T) {
	const grace = 10 * time.Minute
	script := func(text string) func(*sim) { return func(s *sim) { s.runScript(text); s.run(time.Second) } }
	update := script("service web image=app:2")
	// The replacement has never started, so it stops at once.
	dropReplacement := func(s *sim) {
		for task := range s.state.Snapshot().Tasks() {
			if !task.Wanted() && task.Status.State == swarm.TaskStateReady {
				stopped := *task
				stopped.Status.State = swarm.TaskStateShutdown
				s.commit(cluster.UpdateOf(&stopped))
			}
		}
	}
	drain := func(s *sim) {
		s.editNode("n1", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	}
	die := func(s *sim) { s.editNode("n1", func(n *cluster.Node) { n.Status.State = swarm.NodeStateDown }) }
	type steps = []func(*sim)
	for name, c := range map[string]struct {
		steps  steps
		after  time.Duration
		starts bool
	}{
		"update":                {steps{update}, 2 * grace, false},
		"second update":         {steps{update, script("service web image=app:3"), dropReplacement}, 2 * grace, false},
		"rollback":              {steps{update, script("rollback web"), dropReplacement}, grace, false},
		"drain":                 {steps{drain}, grace, false},
		"drain of a hung task":  {steps{drain}, 2 * grace, true},
		"switch to start-first": {steps{update, script("service web order=start-first")}, 2 * grace, true},
		"dead node":             {steps{die}, time.Second, true},
		"node dies in update":   {steps{update, die}, time.Second, true},
	} {
		s := newSim(t)
		s.addNode("n1")
		s.setService("web", func(svc *cluster.Service) { svc.Spec.TaskTemplate.ContainerSpec.StopGracePeriod = new(grace) })
		s.run(time.Second)
		s.addNode("n2")
		s.hung["web"] = true
		for _, step := range c.steps {
			step(s)
		}
		s.run(c.after)
		started := false
		for task := range s.state.Snapshot().Tasks() {
			started = started || task.Running()
		}
		if started != c.starts {
			t.Errorf("%s: a replacement runs: %t, want %t\n%s", name, started, c.starts, s.table("web"))
		}
	}
}

// reportStop changes the status of the running tasks that are to stop.
func (s *sim) reportStop(state swarm.TaskState, cause cluster.Cause) {
	for task := range s.state.Snapshot().Tasks() {
		if !task.Wanted() && task.Status.State == swarm.TaskStateRunning {
			next := *task
			next.Status.State, next.Details = state, &cluster.StatusDetails{Cause: cause}
			next.Status.Timestamp, next.AppliedAt = s.now, s.now
			s.commit(cluster.UpdateOf(&next))
		}
	}
}

func TestAReplacementWaitsForAWorkerThatFinishesItsJob(t *testing.T) {
	for cause, want := range map[cluster.Cause]bool{"": true, cluster.CauseStopping: false} {
		s := newSim(t)
		s.addNode("n1")
		s.setService("web", func(*cluster.Service) {})
		s.run(time.Second)
		s.addNode("n2")
		s.hung["web"] = true
		s.editNode("n1", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		s.run(time.Second)
		s.reportStop(swarm.TaskStateRunning, cause)
		replaced := func() bool {
			return slices.ContainsFunc(slices.Collect(s.state.Snapshot().Tasks()), (*cluster.Task).Running)
		}
		if s.run(130 * time.Second); replaced() != want {
			t.Errorf("cause %q: a replacement runs: %t, want %t\n%s", cause, replaced(), want, s.table("web"))
		}
		if s.run(time.Minute); !replaced() {
			t.Errorf("cause %q: the replacement still waits for a hung task\n%s", cause, s.table("web"))
		}
	}
}

func TestARemovedReplicaShowsForAWhileThatItsWorkWasCut(t *testing.T) {
	for cause, want := range map[cluster.Cause]int{cluster.CauseKilled: 1, cluster.CauseWorkCut: 2} {
		s := newSim(t)
		s.addNode("n1")
		s.runScript("service web replicas=2")
		s.run(time.Second)
		s.hung["web"] = true
		s.runScript("service web replicas=1")
		s.run(time.Minute)
		s.reportStop(swarm.TaskStateShutdown, cause)
		count := func() int { return len(slices.Collect(s.state.Snapshot().Tasks())) }
		if s.run(cutWorkNotice - time.Second); count() != want {
			t.Errorf("cause %q: want %d tasks\n%s", cause, want, s.table("web"))
		}
		if s.run(2 * time.Second); count() != 1 {
			t.Errorf("cause %q: the removed task stays\n%s", cause, s.table("web"))
		}
	}
}
