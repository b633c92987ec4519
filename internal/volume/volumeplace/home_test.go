package volumeplace

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestCauseSaysWhereTheDataIsWhateverTheWords(t *testing.T) {
	s := &cluster.Service{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
	}
	task := func(node string, state swarm.TaskState, cause cluster.Cause) *cluster.Task {
		task := &cluster.Task{Details: &cluster.StatusDetails{Cause: cause}}
		task.NodeID, task.Spec = node, s.Spec.TaskTemplate
		task.Status = swarm.TaskStatus{State: state, Message: "other", Err: "words"}
		return task
	}
	for cause, want := range map[cluster.Cause]string{cluster.CauseEvicted: "n1", "": ""} {
		if got := Home(task("n1", swarm.TaskStateRejected, cause)); got != want {
			t.Errorf("a task that was rejected with the cause %q has the home %q, want %q", cause, got, want)
		}
	}
}

func TestRecordAfterAClockThatWasAhead(t *testing.T) {
	task := func(index uint64, at time.Time, node string) *cluster.Task {
		return &cluster.Task{Task: swarm.Task{
			Meta:         swarm.Meta{Version: swarm.Version{Index: index}, CreatedAt: at, UpdatedAt: at},
			Annotations:  swarm.Annotations{Labels: map[string]string{cluster.LabelVolumeNode: node}},
			DesiredState: swarm.TaskStateShutdown,
		}}
	}
	now := time.Unix(1e9, 0)
	if got := Home(Record([]*cluster.Task{task(1, now.AddDate(1, 0, 0), "n1"), task(2, now, "n2")})); got != "n2" {
		t.Errorf("the data is expected on %s", got)
	}
}
