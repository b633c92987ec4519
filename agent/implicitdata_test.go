package agent

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/internal/implicitstore"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestAContainerOutlivesItsTaskWhileItsDataIsAwaited(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(old, next *runner)
		want   bool
	}{
		"the next task waits":   {func(_, _ *runner) {}, true},
		"it was rejected":       {func(_, next *runner) { next.status.State = swarm.TaskStateRejected }, true},
		"it runs":               {func(_, next *runner) { next.status.State = swarm.TaskStateRunning }, false},
		"it was removed too":    {func(_, next *runner) { next.remove() }, false},
		"it is another replica": {func(_, next *runner) { next.task.Slot = 2 }, false},
		"it has opted out":      {func(_, next *runner) { next.task.Labels = nil }, false},
		"the replica has moved": {func(old, _ *runner) { old.staleData.Store(true) }, false},
	} {
		w := newWorker(workerParts{})
		add := func(id string, state swarm.TaskState) *runner {
			task := &cluster.Task{Task: swarm.Task{ID: id, ServiceID: "db", Slot: 1, DesiredState: swarm.TaskStateRunning}}
			task.Labels = map[string]string{replicadata.LabelStart: replicadata.Inherit}
			task.ServiceAnnotations.Labels = map[string]string{stacklabel.Key: "app"}
			w.tasks[id] = newRunner(task, swarm.TaskStatus{State: state}, nil, nil, nil)
			return w.tasks[id]
		}
		old, next := add("old", swarm.TaskStateFailed), add("next", swarm.TaskStateReady)
		var err error
		if w.implicit, err = implicitstore.Open(t.TempDir(), w.implicitState); err == nil {
			err = w.implicit.Adopt(implicitstore.Mount{Task: "old", Target: "/data", Source: t.TempDir()}, true)
		}
		if err != nil {
			t.Fatal(err)
		}
		old.remove()
		if tc.change(old, next); w.holdsAwaitedData(old.task) != tc.want {
			t.Errorf("%s: want %t", name, tc.want)
		}
	}
}
