package agent

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// startByHand is 'docker start'.
func (w *world) startByHand(name string) {
	w.Helper()
	if err := w.engine.Start(w.Context(), name); err != nil {
		w.Fatal(err)
	}
	synctest.Wait()
}

func TestARevivedContainerIsKilled(t *testing.T) {
	withWorld(t, func(w *world) {
		w.engine.SetImage("web:1", fake.Program{Deaf: true})
		m := w.manager("a")
		m.complete(w.task("t1", running))
		w.engine.Exit("web.1.t1", 3)
		for _, after := range []time.Duration{time.Second, time.Hour} {
			time.Sleep(after)
			w.startByHand("web.1.t1")
			w.wantEngine("container web.1.t1 web:1 exited (137)")
		}
		m.wantTasks("t1 failed started (task: non-zero exit (3))")
	})
}

func TestAContainerRevivedWithoutTheAgentGetsNoGracePeriod(t *testing.T) {
	withWorld(t, func(w *world) {
		w.engine.SetImage("web:1", fake.Program{Deaf: true})
		task := w.task("t1", running)
		task.Spec.ContainerSpec.StopGracePeriod = new(time.Hour)
		w.manager("a").complete(task)
		w.engine.Exit("web.1.t1", 3)
		time.Sleep(time.Second)
		_ = w.stop()
		w.startByHand("web.1.t1")
		w.start()
		time.Sleep(time.Second)
		w.wantEngine("container web.1.t1 web:1 exited (137)")
	})
}

// stuckEngine cannot stop containers while stuck is set.
type stuckEngine struct {
	*fake.Engine
	stuck atomic.Bool
}

func (e *stuckEngine) Stop(ctx context.Context, id string, grace *time.Duration) error {
	if e.stuck.Load() {
		return errors.New("permission denied")
	}
	return e.Engine.Stop(ctx, id, grace)
}

func TestTasksWaitForARevivedContainer(t *testing.T) {
	for name, tt := range map[string]struct {
		service, volume  string
		slot             int
		agentDown, waits bool
	}{
		"the replacement":                {service: "svc1", slot: 1, waits: true},
		"revived without the agent":      {service: "svc1", slot: 1, agentDown: true, waits: true},
		"another replica":                {service: "svc1", slot: 2, volume: "db"},
		"another service, same volume":   {service: "svc2", slot: 1, volume: "db", waits: true},
		"another service, other volumes": {service: "svc2", slot: 1, volume: "other"},
	} {
		t.Run(name, func(t *testing.T) {
			withWorld(t, func(w *world) {
				w.engine.SetImage("web:1", fake.Program{})
				withVolume := func(id, volume string) *cluster.Task {
					task := w.task(id, running)
					task.Spec.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/d"}}
					return task
				}
				old, next := withVolume("t1", "db"), withVolume("t2", tt.volume)
				next.ServiceID, next.Slot = tt.service, tt.slot
				engine := &stuckEngine{Engine: w.engine}
				m := w.restartWith(engine)
				m.complete(old)
				w.engine.Kill("web.1.t1")
				time.Sleep(time.Second)
				engine.stuck.Store(true)
				if tt.agentDown {
					_ = w.stop()
				}
				if w.startByHand("web.1.t1"); tt.agentDown {
					w.start()
					time.Sleep(10 * time.Second)
				}
				m.complete(old, next)
				time.Sleep(time.Minute)
				waits, saysWhy := w.engine.Starts(next.FullName()) == 0, strings.Contains(m.tasks(), "again: web.1.t1")
				if waits != tt.waits || saysWhy != tt.waits {
					w.Errorf("want waiting = %t:\n%s", tt.waits, m.tasks())
				}
				if stray, err := w.agent.StrayContainers(w.Context()); len(stray) != 1 || stray[0].Names[0] != "/web.1.t1" {
					w.Errorf("stray containers: %v, %v", stray, err)
				}

				engine.stuck.Store(false)
				time.Sleep(time.Minute)
				if stray, _ := w.agent.StrayContainers(w.Context()); len(stray) > 0 || w.stateOf("t2") != running {
					w.Errorf("stray containers: %v\n%s", stray, m.tasks())
				}
			})
		})
	}
}

func TestAContainerThatWasRestartedUnseenIsAdopted(t *testing.T) {
	withWorld(t, func(w *world) {
		w.engine.SetImage("web:1", fake.Program{})
		m := w.manager("a")
		m.complete(w.task("t1", running))
		_ = w.stop()
		w.engine.Kill("web.1.t1")
		w.startByHand("web.1.t1")
		w.start()
		time.Sleep(10 * time.Second)
		m.complete(w.task("t1", running))
		have, _ := w.engine.Inspect(w.Context(), "web.1.t1")
		if st := m.heard().state["t1"]; st.State != swarm.TaskStateRunning || st.ContainerStatus.PID != have.State.Pid {
			w.Errorf("the task is %s with %+v, the container %+v", st.State, st.ContainerStatus, have.State)
		}
	})
}

func TestOnlyAContainerWithTheNameAndLabelsOfATaskIsStopped(t *testing.T) {
	for _, isPruned := range []bool{false, true} {
		withWorld(t, func(w *world) {
			w.engine.SetImage("web:1", fake.Program{})
			m := w.manager("a")
			m.complete(w.task("t1", running))
			old, _ := w.engine.Inspect(w.Context(), "web.1.t1")
			if err := w.engine.Remove(w.Context(), old.ID); err != nil {
				w.Fatal(err)
			}
			if time.Sleep(time.Second); isPruned {
				m.complete()
			}
			for _, name := range []string{"committed", "web.1.t1"} {
				time.Sleep(time.Second)
				if _, err := w.engine.Create(w.Context(), &engineclient.Container{Name: name, Config: *old.Config}); err != nil {
					w.Fatal(err)
				}
				w.startByHand(name)
			}
			time.Sleep(time.Second)
			if have, err := w.engine.Inspect(w.Context(), "web.1.t1"); err == nil && have.State.Running {
				w.Errorf("pruned %t: the recreated container runs", isPruned)
			}
			m.complete()
			time.Sleep(time.Minute)
			w.wantEngine("container committed web:1 running")
		})
	}
}
