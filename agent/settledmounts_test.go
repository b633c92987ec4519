package agent

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestSharedVolumeIsJudgedAfterTheLastRollout(t *testing.T) {
	task := func(service, volume, seed string) *cluster.Task {
		options := &mount.VolumeOptions{Labels: map[string]string{cluster.LabelSeed: seed}}
		t := &cluster.Task{}
		t.ServiceID, t.DesiredState = service, swarm.TaskStateRunning
		t.Spec.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: volume, VolumeOptions: options}},
		}
		return t
	}
	for name, c := range map[string]struct {
		other *cluster.Task
		state swarm.TaskState
		want  int
	}{
		"not yet replaced": {task("db1", "config", "2"), swarm.TaskStateRunning, 0},
		"not yet started":  {task("db1", "config", "1"), swarm.TaskStateReady, 0},
		"rolled back":      {task("db1", "config", "1"), swarm.TaskStateRunning, 1},
		"completed job":    {task("job", "config", "2"), swarm.TaskStateComplete, 1},
		"other volume":     {task("db1", "other", "2"), swarm.TaskStateRunning, 1},
	} {
		w := &worker{tasks: map[string]*runner{"t": {task: c.other, status: swarm.TaskStatus{State: c.state}}}}
		if got := settledMounts(w, task("db2", "config", "1")); len(got) != c.want {
			t.Errorf("%s: %d mounts are checked, want %d", name, len(got), c.want)
		}
	}
}
