package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// The leader's count is newer than the tasks, and includes a replica that runs without being ready.
func TestStatusAgreesWithItsTask(t *testing.T) {
	for want, status := range map[string]swarm.TaskStatus{
		"0/1 ready; not ready yet":                 {State: swarm.TaskStateStarting, Err: "not ready yet"},
		"0/1 ready; not listening":                 {State: swarm.TaskStateRunning, Err: "not listening"},
		"0/1 running; starting":                    {State: swarm.TaskStateStarting},
		"1/1 running; watching for early failures": {State: swarm.TaskStateRunning},
	} {
		var f trackedService
		tasks := []swarm.Task{{Slot: 1, DesiredState: swarm.TaskStateRunning, Status: status}}
		_, err := f.observe(swarm.Service{}, tasks, outcome.Result{Counts: outcome.Counts{Running: 1, Needed: 1}})
		if err != nil || f.status != want {
			t.Errorf("got %q, %v, want %q", f.status, err, want)
		}
	}
}

func TestStatusSaysThatAnExitIsAwaited(t *testing.T) {
	for want, state := range map[string]swarm.TaskState{
		"waiting for its exit":            swarm.TaskStateStarting,
		"waiting up to 5m0s for its exit": swarm.TaskStateRunning,
	} {
		var f trackedService
		tasks := []swarm.Task{{Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state}}}
		result := outcome.Result{Counts: outcome.Counts{Running: 1, Needed: 1}, AwaitsExit: 5 * time.Minute}
		if _, err := f.observe(swarm.Service{}, tasks, result); err != nil || !strings.Contains(f.status, want) {
			t.Errorf("got %q, %v, want %q", f.status, err, want)
		}
	}
}
