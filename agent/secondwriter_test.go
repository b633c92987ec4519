package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// A node loses power while it pulls an image. When it is back, the data of its tasks may have moved.
func TestStoredTasksWithVolumesStartOnlyWhenALeaderConfirmsThem(t *testing.T) {
	withWorld(t, func(w *world) {
		withVolume := func(id string, desired swarm.TaskState) *cluster.Task {
			task := w.task(id, desired)
			task.Spec.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: id, Target: "/data"}}
			return task
		}
		const running = swarm.TaskStateRunning
		w.engine.SetRegistry("web:1", fake.Registry{Takes: 5 * time.Second}, fake.Program{})
		w.manager("a").complete(withVolume("moved", running), withVolume("stays", running), w.task("plain", running))
		_ = w.stop()
		w.manager("a").die()
		w.manager("b").die()
		starts := func() (n int) {
			for _, id := range w.engine.Ids() {
				n += w.engine.Starts(id)
			}
			return n
		}
		w.start()
		if time.Sleep(time.Minute); starts() != 1 {
			t.Errorf("without a leader, only the task without a volume may start:\n%s", w.engine.Describe())
		}
		w.revive("a")
		time.Sleep(10 * time.Second) // longer than every pause between two attempts to connect
		m := w.manager("a")
		m.complete(withVolume("moved", swarm.TaskStateShutdown), withVolume("stays", running), w.task("plain", running))
		m.wantTasks("moved shutdown shutdown\nplain running started\nstays running started")
		if starts() != 2 {
			t.Errorf("the task whose data has moved was started:\n%s", w.engine.Describe())
		}
	})
}

func TestATaskWaitsWhileAContainerOfAnEarlierMembershipHasItsVolume(t *testing.T) {
	withWorld(t, func(w *world) {
		w.engine.SetImage("web:1", fake.Program{})
		mounts := []mount.Mount{{Type: mount.TypeVolume, Source: "db", Target: "/data"}}
		old := &engineclient.Container{Name: "db.1.old"}
		old.Config.Image, old.Host.Mounts = "web:1", mounts
		old.Config.Labels = map[string]string{engineclient.LabelNodeID: "earlier", engineclient.LabelTaskName: old.Name}
		id, err := w.engine.Create(w.Context(), old)
		if err := errors.Join(err, w.engine.Start(w.Context(), id)); err != nil {
			w.Fatal(err)
		}
		task := w.task("t1", running)
		task.Spec.ContainerSpec.Mounts = mounts
		m := w.manager("a")
		m.complete(task)
		time.Sleep(time.Minute)
		m.wantTasks("t1 preparing preparing (old container has its volume db (see 'miniswarm doctor'): " +
			"db.1.old is left from this machine's " +
			"earlier membership in a cluster, and still runs; " +
			"the task starts after 'docker stop " + id[:12] + " && docker rm " + id[:12] + "' on vm1)")
		w.engine.Kill(id)
		time.Sleep(time.Minute)
		m.wantTasks("t1 running started")
	})
}
