package converge

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

func TestFailedPullOfADependencyIsLeftToItsUpdate(t *testing.T) {
	task := swarm.Task{Status: swarm.TaskStatus{
		State: swarm.TaskStateRejected, Err: "No such image: app:2 (pull failed on this node: EOF)",
	}}
	task.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	for state, fails := range map[swarm.UpdateState]bool{swarm.UpdateStateUpdating: false, swarm.UpdateStatePaused: true} {
		svc := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: state, StartedAt: new(time.Time)}}
		if _, failure := checkCondition(compose.Completed, svc, []swarm.Task{task}); (failure != "") != fails {
			t.Errorf("%s: the failure is %q", state, failure)
		}
	}
}
