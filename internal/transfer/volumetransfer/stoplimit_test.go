package volumetransfer

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestAHoldAllowsForAWorkerThatFinishesItsJob(t *testing.T) {
	worker := &cluster.Task{Details: &cluster.StatusDetails{Cause: cluster.CauseStopping}}
	worker.Spec.ContainerSpec = &swarm.ContainerSpec{}
	if got, want := stopLimit([]*cluster.Task{worker}), 2*time.Minute+stopMargin; got != want {
		t.Errorf("the limit is %s, want %s", got, want)
	}
}
