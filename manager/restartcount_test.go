package manager

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestRestartsAreCounted(t *testing.T) {
	const running, shutdown, failed = swarm.TaskStateRunning, swarm.TaskStateShutdown, swarm.TaskStateFailed
	for name, tc := range map[string]struct {
		desired, from, to swarm.TaskState
		condition         swarm.RestartPolicyCondition
		want              uint64
	}{
		"a crash":                  {desired: running, from: running, to: failed, want: 1},
		"no image":                 {desired: running, from: swarm.TaskStatePreparing, to: swarm.TaskStateRejected, want: 1},
		"a server quits":           {desired: running, from: running, to: swarm.TaskStateComplete, want: 1},
		"a migration is done":      {desired: running, from: running, to: swarm.TaskStateComplete, condition: "none"},
		"it fails while it stops":  {desired: shutdown, from: running, to: failed},
		"a failed task is changed": {desired: running, from: failed, to: failed},
	} {
		var was cluster.Task
		was.ServiceID, was.DesiredState, was.Status.State = "s", tc.desired, tc.from
		was.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: tc.condition}
		is := was
		is.Status.State = tc.to
		var m Manager
		m.restarts.observe([]cluster.Event{{Kind: cluster.KindTask, Old: &was, New: &is}})
		if got := m.Restarts()["s"]; got != tc.want {
			t.Errorf("%s: %d restarts", name, got)
		}
		removed := &cluster.Service{Service: swarm.Service{ID: "s"}}
		m.restarts.observe([]cluster.Event{{Kind: cluster.KindService, Old: removed}})
		if left := m.Restarts(); len(left) > 0 {
			t.Errorf("%s: a removed service has %v", name, left)
		}
	}
}
