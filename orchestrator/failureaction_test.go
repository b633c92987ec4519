package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestARollbackWaitsForAMigrationOfItsStack(t *testing.T) {
	for _, tc := range []struct {
		name, released, stackOfJob string
		release                    cluster.ReleaseState
		want                       swarm.UpdateState
	}{
		{"same stack", "shop", "shop", cluster.ReleaseRollingOut, swarm.UpdateStatePaused},
		{"earlier batch", "shop", "shop", cluster.ReleaseSucceeded, swarm.UpdateStateRollbackCompleted},
		{"other stack", "shop", "blog", cluster.ReleaseRollingOut, swarm.UpdateStateRollbackCompleted},
		{"Docker's stack", "blog", "shop", cluster.ReleaseRollingOut, swarm.UpdateStateRollbackCompleted},
	} {
		s := newSim(t)
		s.commit(cluster.CreateOf(&cluster.Release{ID: "r", Stack: tc.released, Number: 1, State: tc.release}))
		s.runScript("node add n1\n\nservice web\n\nservice migrate job=1/1")
		s.setService("migrate", func(c *cluster.Service) {
			c.Spec.Labels = map[string]string{cluster.LabelStack: tc.stackOfJob}
		})
		s.setService("web", func(c *cluster.Service) {
			c.Spec.Labels = map[string]string{cluster.LabelStack: "shop"}
			c.Spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
		})
		expect := func(want swarm.UpdateState) {
			t.Helper()
			s.run(time.Minute)
			if got := s.state.Snapshot().Service("web").UpdateStatus; got.State != want {
				t.Errorf("%s: %s (%s), want %s:\n%s", tc.name, got.State, got.Message, want, s.table())
			}
		}
		s.runScript("run 1m\n\nmiss app:2\n\nservice web image=app:2")
		expect(tc.want)
		for task := range s.state.Snapshot().TasksOfService("migrate") {
			if task.Live() {
				s.reportError(task, swarm.TaskStateComplete, "")
			}
		}
		expect(swarm.UpdateStateRollbackCompleted)
	}
}
