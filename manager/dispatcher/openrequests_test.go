package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

func (a *fakeAgent) busyWith(tasks ...string) {
	a.send(protocol.FromAgent{Busy: &protocol.Busy{Tasks: tasks}})
	synctest.Wait()
}

func TestOpenRequestsHoldOnlyTheirReplica(t *testing.T) {
	for name, end := range map[string]func(w *world, proxy *fakeAgent) (after time.Duration){
		"they end":      func(_ *world, proxy *fakeAgent) time.Duration { proxy.busyWith(); return 0 },
		"they never do": func(*world, *fakeAgent) time.Duration { return time.Second },
		"the node dies": func(w *world, proxy *fakeAgent) time.Duration {
			proxy.close()
			return w.d.currentTiming().downAfter()
		},
		"the next session names none": func(w *world, proxy *fakeAgent) time.Duration {
			proxy.close()
			next := w.connect("n2")
			time.AfterFunc(time.Second, next.close)
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.assign("t1", "n1", 1)
				w.assign("t2", "n1", 2)
				a, proxy := w.connect("n1"), w.connect("n2")
				defer a.close()
				defer proxy.close()
				a.report("t1", swarm.TaskStateRunning)
				a.report("t2", swarm.TaskStateRunning)
				const soon = defaultLinger + 10*time.Millisecond
				expect := func(after time.Duration, id string, want swarm.TaskState) {
					t.Helper()
					if time.Sleep(after); a.desired(id) != want {
						t.Errorf("%s is told %q, want %q", id, a.desired(id), want)
					}
				}
				proxy.busyWith("t1")
				stop := cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}
				w.commit(cluster.PatchTask("t1", stop), cluster.PatchTask("t2", stop))
				expect(soon, "t2", swarm.TaskStateShutdown)
				held := time.Minute
				if name == "they never do" {
					held = 119 * time.Second
				}
				expect(held, "t1", swarm.TaskStateRunning)
				expect(end(w, proxy)+soon, "t1", swarm.TaskStateShutdown)
				time.Sleep(time.Second)
			})
		})
	}
}

func TestOpenRequestsDoNotHoldAnUnhealthyReplica(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a := w.connect("n1")
		defer a.close()
		a.report("t1", swarm.TaskStateRunning)
		a.busyWith("t1")
		sick := &swarm.TaskStatus{State: swarm.TaskStateRunning, Err: protocol.UnhealthyText}
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{Status: sick}))
		time.Sleep(2 * defaultLinger)
		if !w.d.drained(w.task("t1")) {
			t.Error("the replica may not stop")
		}
	})
}

func TestATaskSaysThatItsRequestsWereCut(t *testing.T) {
	for lasts, want := range map[time.Duration]statuscode.Stop{
		time.Minute: {},
		time.Hour:   {CutWork: true, Limit: 2 * time.Minute},
	} {
		inWorld(t, func(w *world) {
			w.assign("t1", "n1", 1)
			a := w.connect("n1")
			defer a.close()
			a.report("t1", swarm.TaskStateRunning)
			a.busyWith("t1")
			w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
			time.Sleep(min(lasts, 121*time.Second))
			a.busyWith()
			time.Sleep(2 * time.Minute)
			a.report("t1", swarm.TaskStateShutdown)
			if got := statuscode.StopIn(w.d.cfg.Store.Snapshot().Task("t1").Status); got != want {
				t.Errorf("after a request of %s: %+v, want %+v", lasts, got, want)
			}
		})
	}
}
