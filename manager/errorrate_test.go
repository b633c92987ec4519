package manager

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
)

func TestErrorRateResultIsStoredInAFieldFromItsLevelOn(t *testing.T) {
	reasons := map[cluster.FeatureLevel]string{2: statuscode.ErrorRateExceeded.Text("all fail"), 3: "reworded"}
	for level, why := range reasons {
		state, c, svc := cluster.NewState(), &cluster.Cluster{FeatureLevel: level}, &cluster.Service{}
		c.ID, c.Spec.Name = "c", cluster.ClusterName
		state.Restore(c)
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(time.Now())}
		next := withErrorRateResult(state.Snapshot(), svc, errorrate.Evaluation{Result: cluster.ErrorRateWorse, Failure: why})
		if !errorrate.Failed(next) || next.UpdateStatus.Message != "update paused "+why ||
			(next.UpdateDetails != nil) != (level == 3) {
			t.Errorf("level %d: the update is %+v with %+v", level, next.UpdateStatus, next.UpdateDetails)
		}
	}
}
