package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func TestOnlyAFinishedInitServiceStaysStopped(t *testing.T) {
	for message, restarts := range map[string]bool{"finished": true, statuscode.InitFinished.Text(): false} {
		s := newSim(t)
		s.do("node add n1; service init replicas=1; run 1s")
		for task := range s.state.Snapshot().TasksOfService("init") {
			st := swarm.TaskStatus{State: swarm.TaskStateComplete, Message: message, Timestamp: s.now}
			s.commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &st, AppliedAt: s.now}))
		}
		if s.run(time.Minute); (s.runsOn("init") != "") != restarts {
			t.Errorf("after %q:\n%s", message, s.table())
		}
	}
}
