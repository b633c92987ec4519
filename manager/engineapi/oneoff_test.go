package engineapi

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// The end of the report stops the user's command.
func TestAOneOffTaskOutlastsAWatchThatLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, svc := newFakeControl(), aService("svc1", "web", 1)
		task := func(state swarm.TaskState) *cluster.Task {
			task := aTask("once", svc, 0, "node1", state)
			task.ServiceID, task.OneOff = "", &cluster.OneOff{ServiceID: svc.ID}
			return task
		}
		c.put(t, append(aCluster(), svc, task(swarm.TaskStateAssigned))...)
		ended := make(chan api.RunStatus, 1)
		m := c
		go func() { ended <- reportOneOff(t.Context(), m, httptest.NewRecorder(), task(swarm.TaskStateNew)) }()
		for _, state := range []swarm.TaskState{swarm.TaskStateStarting, swarm.TaskStateRunning} {
			synctest.Wait()
			c.endWatches()
			if synctest.Wait(); len(ended) > 0 {
				t.Fatalf("the report has ended before the task is %s", state)
			}
			c.put(t, task(state))
		}
		for range 2 { // a store that has stopped ends each new watch too
			synctest.Wait()
			c.endWatches()
		}
		if last := <-ended; last.State != swarm.TaskStateRunning {
			t.Errorf("the last status is %+v", last)
		}
	})
}
