package orchestrator

import (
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
