package dockercli

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestGivenUpReplicas(t *testing.T) {
	task := func(slot int, state, desired swarm.TaskState) swarm.Task {
		policy := &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure, MaxAttempts: new(uint64(1))}
		return swarm.Task{
			Slot: slot, Status: swarm.TaskStatus{State: state}, DesiredState: desired,
			Spec: swarm.TaskSpec{RestartPolicy: policy},
		}
	}
	got := givenUpReplicas(swarm.Service{}, []swarm.Task{
		task(1, swarm.TaskStateFailed, swarm.TaskStateShutdown), task(1, swarm.TaskStateReady, swarm.TaskStateReady),
		task(2, swarm.TaskStateComplete, swarm.TaskStateShutdown),
		task(3, swarm.TaskStateFailed, swarm.TaskStateShutdown),
		task(4, swarm.TaskStateFailed, swarm.TaskStateRemove),
	})
	if len(got) != 1 || got[0].Slot != 3 {
		t.Errorf("given up: %+v, want slot 3", got)
	}
}
