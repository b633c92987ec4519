package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func TestDeployedWorkerKeepsRestarting(t *testing.T) {
	running := swarm.Task{Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
	exited := swarm.Task{Status: swarm.TaskStatus{State: swarm.TaskStateComplete}}
	finished, ranOnce := exited, exited
	finished.Status.Message = statuscode.InitFinished.Text()
	ranOnce.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	for name, c := range map[string]struct {
		label string
		tasks []swarm.Task
		want  bool
	}{
		"new":                      {"", nil, false},
		"restarted by 0.6":         {"", []swarm.Task{exited, running}, true},
		"between two runs in 0.6":  {"", []swarm.Task{exited}, true},
		"had restart: no":          {"", []swarm.Task{ranOnce}, false},
		"interrupted init service": {"true", []swarm.Task{exited}, false},
		"init service runs again":  {"true", []swarm.Task{running, finished}, false},
		"broken worker":            {"false", []swarm.Task{exited}, true},
	} {
		if got := isLongRunning(c.label, c.tasks); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
