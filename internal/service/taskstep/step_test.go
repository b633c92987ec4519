package taskstep

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// TestNextStep has the table of swarm-semantics.md, 2.3: one row for each state, one column for each desired state.
func TestNextStep(t *testing.T) {
	desired := []swarm.TaskState{
		swarm.TaskStateReady,
		swarm.TaskStateRunning,
		swarm.TaskStateComplete,
		swarm.TaskStateShutdown,
		swarm.TaskStateRemove,
	}
	for state, want := range map[swarm.TaskState][5]Step{
		swarm.TaskStateNew:       {Accept, Accept, Accept, Stop, Stop},
		swarm.TaskStatePending:   {Accept, Accept, Accept, Stop, Stop},
		swarm.TaskStateAssigned:  {Accept, Accept, Accept, Stop, Stop},
		swarm.TaskStateAccepted:  {ToPreparing, ToPreparing, ToPreparing, Stop, Stop},
		swarm.TaskStatePreparing: {Prepare, Prepare, Prepare, Stop, Stop},
		swarm.TaskStateReady:     {None, ToStarting, ToStarting, Stop, Stop},
		swarm.TaskStateStarting:  {None, Start, Start, Stop, Stop},
		swarm.TaskStateRunning:   {None, Wait, Wait, Stop, Stop},
		swarm.TaskStateComplete:  {None, None, None, None, None},
		swarm.TaskStateShutdown:  {None, None, None, None, None},
		swarm.TaskStateFailed:    {None, None, None, None, None},
		swarm.TaskStateRejected:  {None, None, None, None, None},
		swarm.TaskStateOrphaned:  {None, None, None, None, None},
	} {
		for i, d := range desired {
			if got := Next(state, d); got != want[i] {
				t.Errorf("%s, desired %s: %s, want %s", state, d, got, want[i])
			}
		}
	}
}

func TestTaskThatNeverStartedIsRejected(t *testing.T) {
	for state, want := range map[swarm.TaskState]swarm.TaskState{
		swarm.TaskStateAssigned: swarm.TaskStateRejected, swarm.TaskStatePreparing: swarm.TaskStateRejected,
		swarm.TaskStateReady:    swarm.TaskStateRejected,
		swarm.TaskStateStarting: swarm.TaskStateFailed, swarm.TaskStateRunning: swarm.TaskStateFailed,
	} {
		if got := StateAfterFailure(state); got != want {
			t.Errorf("%s: %s, want %s", state, got, want)
		}
	}
}
