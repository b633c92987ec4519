package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestUpdateConfig(t *testing.T) {
	s := newService("s")
	s.obj = &cluster.Service{}
	if c := updateConfig(s); c.Parallelism != 1 || c.Monitor != cluster.DefaultMonitor {
		t.Errorf("the default is %+v", c)
	}
	s.obj.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 0, Delay: time.Second}
	s.obj.Spec.RollbackConfig = &swarm.UpdateConfig{Parallelism: 7, Monitor: time.Minute}
	if c := updateConfig(s); c.Parallelism != 0 || c.Monitor != cluster.DefaultMonitor || c.Delay != time.Second {
		t.Errorf("the update's is %+v", c)
	}
	s.obj.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted}
	if c := updateConfig(s); c.Parallelism != 7 || c.Monitor != time.Minute {
		t.Errorf("the rollback's is %+v", c)
	}
}

// TestPausedUpdateStillRestartsTasks checks that a paused update replaces no task, but failed tasks are restarted.
func TestPausedUpdateStillRestartsTasks(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	two := uint64(2)
	s.setService("web", func(c *cluster.Service) { c.Spec.Mode.Replicated.Replicas = &two })
	s.run(time.Second)
	s.setService("web", func(c *cluster.Service) {
		c.Spec.TaskTemplate.ForceUpdate++
	})
	c := *s.state.Snapshot().ServiceNamed("web")
	c.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	s.commit(cluster.UpdateOf(&c))
	s.run(time.Minute)
	for task := range s.state.Snapshot().Tasks() {
		if !task.Running() || task.Spec.ForceUpdate != 0 {
			t.Errorf("a paused update touched %s", s.describe(task))
		}
	}
	s.end("web", "1", swarm.TaskStateFailed, "")
	s.run(time.Minute)
	running := 0
	for task := range s.state.Snapshot().Tasks() {
		if task.Running() && task.Spec.ForceUpdate == 0 {
			running++
		}
	}
	if running != 2 {
		t.Errorf("%d tasks of the old spec run, want both: the one that was restarted keeps its version", running)
	}
}
