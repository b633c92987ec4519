package manager

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
)

func TestErrorRateResultIsStoredInAField(t *testing.T) {
	svc := &cluster.Service{}
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(time.Now())}
	worse := errorrate.Evaluation{Result: cluster.ErrorRateWorse, Failure: "reworded"}
	next := withErrorRateResult(cluster.NewState().Snapshot(), svc, worse)
	if !errorrate.Failed(next) || next.UpdateStatus.Message != "update paused reworded" {
		t.Errorf("the update is %+v with %+v", next.UpdateStatus, next.UpdateDetails)
	}
}

func TestAVersionStaysRejectedUntilItIsGoneOrAccepted(t *testing.T) {
	paused := &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: statuscode.ErrorRateExceeded.Text("all fail")}
	for name, c := range map[string]struct {
		spec      uint64 // the version whose tasks match the spec
		status    *swarm.UpdateStatus
		state     swarm.TaskState // of the task of version 2
		was, want []uint64
	}{
		"a pause":            {2, paused, swarm.TaskStateRunning, nil, []uint64{2}},
		"a rollback":         {1, nil, swarm.TaskStateRunning, []uint64{2}, []uint64{2}},
		"its end":            {1, nil, swarm.TaskStateShutdown, []uint64{2}, nil},
		"another version":    {3, nil, swarm.TaskStateRunning, []uint64{2}, []uint64{2}},
		"accepted":           {2, nil, swarm.TaskStateRunning, []uint64{2}, nil},
		"an ordinary update": {3, nil, swarm.TaskStateRunning, nil, nil},
	} {
		state, svc := cluster.NewState(), &cluster.Service{RejectedVersions: c.was}
		svc.ID, svc.Spec.TaskTemplate.ForceUpdate, svc.UpdateStatus = "s", c.spec, c.status
		state.Restore(svc)
		for version, taskState := range map[uint64]swarm.TaskState{1: swarm.TaskStateRunning, 2: c.state} {
			task := &cluster.Task{SpecVersion: swarm.Version{Index: version}}
			task.ID, task.ServiceID, task.Spec.ForceUpdate, task.Status.State = fmt.Sprint(version), "s", version, taskState
			state.Restore(task)
		}
		if changed := evaluateErrorRates(state.Snapshot(), nil, time.Now()); len(changed) > 0 {
			svc = changed[0]
		}
		if !slices.Equal(svc.RejectedVersions, c.want) {
			t.Errorf("%s: got %v, want %v", name, svc.RejectedVersions, c.want)
		}
	}
}
