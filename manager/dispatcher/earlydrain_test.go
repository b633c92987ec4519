package dispatcher

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func updateState(state swarm.UpdateState) func(*cluster.Service) {
	return func(s *cluster.Service) { s.UpdateStatus = &swarm.UpdateStatus{State: state} }
}

// beginUpdate runs the replicas t0, t1 and so on, and returns the agent of their node.
func (w *world) beginUpdate(replicas int) *fakeAgent {
	for i := range replicas {
		w.run(fmt.Sprint("t", i), "n1")
	}
	w.editWeb(updateState(swarm.UpdateStateUpdating))
	return w.connect("n1")
}

// prepare assigns the replacement of a task, as a stop-first update does.
func (w *world) prepare(old string) {
	t := *w.task(old)
	t.ID, t.Replaces, t.DesiredState, t.Status.State = "next-"+old, old, swarm.TaskStateReady, swarm.TaskStateAssigned
	w.commit(cluster.CreateOf(&t))
	synctest.Wait()
}

// timeToStop returns how long it takes until the agent is told to stop a task.
func (a *fakeAgent) timeToStop(id string) time.Duration {
	began := time.Now()
	a.w.commit(cluster.PatchTask(id, cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
	for synctest.Wait(); a.desired(id) != swarm.TaskStateShutdown && time.Since(began) < time.Minute; synctest.Wait() {
		time.Sleep(50 * time.Millisecond)
	}
	return time.Since(began)
}

func TestOnlyLargeServicesDrainEarly(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, replaced, want int
		then                     func(*world)
	}{
		"large":        {50, 10, 10, func(*world) {}},
		"small":        {49, 1, 0, func(*world) {}},
		"many at once": {50, 11, 0, func(*world) {}},
		"paused":       {50, 1, 0, func(w *world) { w.editWeb(updateState(swarm.UpdateStatePaused)) }},
		"shrunk":       {50, 1, 0, func(w *world) { w.commit(cluster.RemoveOf(w.task("t9"))) }},
		"other ports":  {50, 1, 0, func(w *world) { w.editWeb(publish(81, 8001)); w.run("new", "n1") }},
	} {
		inWorld(t, func(w *world) {
			a := w.beginUpdate(c.replicas)
			for i := range c.replaced {
				w.prepare(fmt.Sprint("t", i))
			}
			c.then(w)
			synctest.Wait()
			if got := strings.Count(a.routes(), "draining"); got != c.want {
				t.Errorf("%s: %d replicas are draining, want %d", name, got, c.want)
			}
			if newMeshTable(w.store.Snapshot()).current.Digest != w.d.meshes.Load().table.Digest {
				t.Errorf("%s: the next leader would compute another table", name)
			}
		})
	}
}

func TestEarlyDrainShortensOnlyWhatHasPassed(t *testing.T) {
	for name, c := range map[string]struct {
		creation, want  time.Duration
		noAcks, refused bool
	}{
		"slow creation":       {creation: 5 * time.Second, want: 0},
		"quick creation":      {creation: 50 * time.Millisecond, want: defaultLinger - 50*time.Millisecond},
		"no acknowledgement":  {creation: 5 * time.Second, noAcks: true, want: defaultAckTimeout},
		"replacement refused": {creation: 5 * time.Second, refused: true, want: defaultLinger},
	} {
		inWorld(t, func(w *world) {
			a := w.beginUpdate(minEarlyService)
			a.locked(func() { a.acks = !c.noAcks })
			w.prepare("t0")
			time.Sleep(c.creation)
			if c.refused {
				a.report("next-t0", swarm.TaskStateRejected)
			}
			if strings.Contains(a.routes(), "draining") == c.refused || a.desired("t0") != swarm.TaskStateRunning {
				t.Errorf("%s: the old replica is to be %s, with the routes %s", name, a.desired("t0"), a.routes())
			}
			if got := a.timeToStop("t0"); got != c.want {
				t.Errorf("%s: the old replica stops after %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestEarlyDrainLastsWhenEventsLag(t *testing.T) {
	inWorld(t, func(w *world) {
		w.beginUpdate(minEarlyService)
		w.prepare("t0")
		w.prepare("t1")
		m := newMeshTable(w.store.Snapshot())
		stop := cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}
		w.commit(cluster.PatchTask("t0", stop))
		m.markTask(w.task("t0")) // too few replicas serve now for an early drain
		w.commit(cluster.PatchTask("t1", stop))
		m.advance(w.store.Snapshot())
		if m.serves(webService, "t1") {
			t.Error("a replica that may have been told to stop gets connections again")
		}
	})
}

func TestReplicasOfOneStepShareAnUpdate(t *testing.T) {
	inWorld(t, func(w *world) {
		a, pause := w.connectMany(20)[0], meshPause(20)
		tasks := []string{"next-t0", "next-t1", "next-t2"}
		for i := range tasks {
			w.run(fmt.Sprint("t", i), "many0")
			w.prepare(fmt.Sprint("t", i))
		}
		time.Sleep(3 * pause)
		a.takeUpdates()
		for _, id := range tasks {
			w.commit(cluster.PatchTask(id, cluster.TaskPatch{DesiredState: swarm.TaskStateRunning}))
		}
		for _, id := range tasks[:2] { // the third one takes longer than a pause
			a.report(id, swarm.TaskStateRunning)
			time.Sleep(pause / 2)
		}
		if got := a.takeUpdates(); len(got) != 1 || entries(got[0]) != 2 {
			t.Errorf("%d updates after one pause, want one with both new replicas", len(got))
		}
	})
}

func TestCompleteStepIsSentAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connectMany(20)[0]
		w.run("t0", "many0")
		w.run("t1", "many0")
		w.prepare("t0")
		time.Sleep(3 * meshPause(20))
		a.takeUpdates()
		w.commit(cluster.PatchTask("next-t0", cluster.TaskPatch{DesiredState: swarm.TaskStateRunning}))
		a.report("next-t0", swarm.TaskStateRunning)
		if got := a.takeUpdates(); len(got) != 0 {
			t.Fatalf("%d updates before the next step has begun, want none", len(got))
		}
		w.prepare("t1")
		if got := a.takeUpdates(); len(got) != 1 {
			t.Errorf("%d updates when the next step has begun, want one", len(got))
		}
	})
}
