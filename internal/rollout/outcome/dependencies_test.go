package outcome

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestFailedPullStillCountsAsStarting(t *testing.T) {
	snap, now := cluster.NewState().Snapshot(), time.Unix(1_700_000_000, 0)
	task := &cluster.Task{AppliedAt: now, Details: &cluster.StatusDetails{Cause: cluster.CausePullFailed}}
	task.Status.State = swarm.TaskStateRejected
	if end := startEnd(snap, task, true, now); !end.Equal(now) {
		t.Errorf("the start ended at %s, want %s", end, now)
	}
	task.StartAfter = now
	if !startEnd(snap, task, true, now).IsZero() {
		t.Error("restarts that fail to pull would excuse crashes forever")
	}
}
