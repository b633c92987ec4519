package dispatcher

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// connectMany creates nodes with sessions. The sessions end with the dispatcher.
func (w *world) connectMany(n int) (agents []*fakeAgent) {
	for i := range n {
		w.commit(cluster.CreateOf(node(fmt.Sprint("many", i))))
		agents = append(agents, w.connect(fmt.Sprint("many", i)))
	}
	return agents
}

func (w *world) wantDown(when string, want uint64) {
	w.t.Helper()
	if got := w.d.cfg.Counters.Lost.Load(); got != want {
		w.t.Errorf("%s: %d nodes were marked Down, want %d", when, got, want)
	}
}

func TestManyChangesWakeSessionsOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connectMany(20)[0]
		time.Sleep(100 * time.Millisecond)
		a.takeUpdates()
		for i := range 50 {
			w.run(fmt.Sprint("t", i), "many0")
			synctest.Wait()
		}
		if got := a.takeUpdates(); len(got) != 1 || entries(got[0]) != 1 {
			t.Errorf("%d updates at once, want one with the first change", len(got))
		}
		time.Sleep(meshPause(20))
		if got := a.takeUpdates(); len(got) != 1 || entries(got[0]) != 49 {
			t.Errorf("%d updates after the pause, want one with all other changes", len(got))
		}
	})
}

func TestArrivalsShareUpdates(t *testing.T) {
	inWorld(t, func(w *world) {
		a, pause := w.connectMany(20)[0], meshPause(20)
		time.Sleep(100 * time.Millisecond)
		a.takeUpdates()
		want := func(when string, after time.Duration, updates int) {
			t.Helper()
			time.Sleep(after)
			if got := len(a.takeUpdates()); got != updates {
				t.Errorf("%s: %d updates, want %d", when, got, updates)
			}
		}
		for _, id := range []string{"a", "b", "c"} {
			n := node(id)
			n.DataAddr = ""
			w.commit(cluster.CreateOf(n))
		}
		want("nodes without a session", 0, 0)
		w.connect("a")
		want("the first arrival", 0, 1)
		w.connect("b")
		want("soon after the second arrival", lazyPauses*pause, 0)
		want("later", pause, 1)
		w.connect("c")
		want("soon after the third arrival", pause, 0)
		w.run("t", "many0")
		want("a new replica", pause, 1)
	})
}

func TestMassSilenceDelaysDown(t *testing.T) {
	for c, after := range map[struct{ silent, nodes int }]time.Duration{
		{2, 3}: 3 * time.Second, {3, 5}: 3 * time.Second, {6, 7}: 3 * time.Second, {8, 9}: 3 * time.Second,
		{4, 10}: 30 * time.Second, {4, 12}: 3 * time.Second,
	} {
		inWorld(t, func(w *world) {
			for _, a := range w.connectMany(c.nodes)[:c.silent] {
				a.close()
			}
			time.Sleep(after - 300*time.Millisecond)
			w.wantDown(fmt.Sprint(c, " before ", after), 0)
			time.Sleep(600 * time.Millisecond)
			w.wantDown(fmt.Sprint(c, " after ", after), uint64(c.silent))
		})
	}
}

func TestLastNodesOfAMassSilenceMayReturn(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, a := range w.connectMany(10)[:5] {
			a.close()
		}
		time.Sleep(10 * time.Second)
		for i := range 4 {
			w.connect(fmt.Sprint("many", i))
			time.Sleep(800 * time.Millisecond)
		}
		w.wantDown("while nodes return", 0)
		time.Sleep(2 * time.Second)
		w.wantDown("when one node stays away", 1)
	})
}

func TestMassArrivalDelaysDown(t *testing.T) {
	inWorld(t, func(w *world) {
		w.connect("n1").close()
		time.Sleep(1500 * time.Millisecond)
		w.connectMany(massArrival)
		time.Sleep(3 * time.Second)
		w.wantDown("soon after many sessions began", 0)
		time.Sleep(time.Second)
		w.wantDown("later", 1)
	})
}

func TestFlappingNodeDoesNotDelayDownInASmallCluster(t *testing.T) {
	inWorld(t, func(w *world) {
		w.connect("n1").close()
		for range 4 * 2 * massArrival {
			w.connect("n2").close()
			time.Sleep(time.Second / (2 * massArrival))
		}
		w.wantDown("after 4 s", 1)
	})
}

func TestLateTimersDelayDown(t *testing.T) {
	var o overload
	now := time.Now()
	for _, c := range []struct{ after, lag, want time.Duration }{
		{0, normalLag, 3 * time.Second},
		{time.Second, 300 * time.Millisecond, 5 * time.Second},
		{lagMemory, 0, 5 * time.Second},
		{time.Second, 0, 3 * time.Second},
		{time.Second, time.Hour, 9 * time.Second},
	} {
		now = now.Add(c.after)
		o.observeLag(now, c.lag)
		if got := o.downAfter(timing{period: time.Second}); got != c.want {
			t.Errorf("%+v: Down after %s", c, got)
		}
	}
}

func TestNodeThatWaitsForItsSessionIsNotDown(t *testing.T) {
	inWorld(t, func(w *world) {
		w.connect("n1").close()
		stall := make(chan struct{})
		w.store.set(func() { w.store.stall = stall })
		w.connect("n1")
		time.Sleep(8 * time.Second)
		close(stall)
		time.Sleep(time.Second)
		w.wantDown("after a slow registration", 0)
	})
}

func TestSessionsBeyondTheLimitAreTurnedAway(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}}))
		for range maxStarting {
			w.d.starting <- struct{}{}
		}
		for range 5 {
			if _, err := w.d.admit(w.t.Context(), "n1"); !errors.Is(err, errBusy) {
				t.Errorf("got %v, want a refusal", err)
			}
			time.Sleep(2 * time.Second)
		}
		w.wantDown("while the node asks again", 0)
		<-w.d.starting
		began := time.Now()
		if w.connectMany(3); time.Since(began) > 0 {
			t.Error("a session that has started keeps its place")
		}
	})
}

func TestHeartbeatsAreAnsweredWhileTheStoreIsBusy(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		busy := make(chan struct{})
		defer close(busy)
		w.store.set(func() { w.store.busy = busy })
		w.d.RemindOfTrust([]string{"n1"}) // makes the writer read the store
		time.Sleep(2100 * time.Millisecond)
		a.locked(func() {
			if a.responses != 8 {
				t.Errorf("%d of 8 heartbeats were answered", a.responses)
			}
		})
	})
}

func TestTimesFollowTheNumberOfNodes(t *testing.T) {
	for of, want := range map[timing]string{
		{time.Second, 0}:        "250ms 3s",
		{time.Second, 700}:      "250ms 3s",
		{time.Second, 1000}:     "500ms 3.75s",
		{time.Second, 5000}:     "1.75s 7.5s",
		{5 * time.Second, 2000}: "1.25s 15s",
		{minPeriod, 0}:          "25ms 300ms",
	} {
		if got := fmt.Sprint(of.heartbeat(), of.downAfter()); got != want {
			t.Errorf("%+v: heartbeat and Down after %s, want %s", of, got, want)
		}
	}
}

func TestEndOfADrainedReplicaWaitsForTheNextChange(t *testing.T) {
	inWorld(t, func(w *world) {
		a, pause := w.connectMany(20)[0], meshPause(20)
		w.run("old", "many0")
		time.Sleep(100 * time.Millisecond)
		w.commit(cluster.PatchTask("old", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		a.takeUpdates()
		a.report("old", swarm.TaskStateShutdown)
		time.Sleep(2 * pause)
		w.run("new", "many0")
		time.Sleep(pause)
		if got := a.takeUpdates(); len(got) != 1 || a.routes() != "new " {
			t.Errorf("%d updates have led to %q, want one with both changes", len(got), a.routes())
		}
	})
}

func TestNodesAreNotSuspectWhileOthersStillReturn(t *testing.T) {
	for sessions, want := range map[uint64]time.Duration{massArrival - 1: 4 * time.Second, massArrival: 23 * time.Second} {
		d := New(Config{})
		d.timing = timing{time.Second, 1000}
		d.returnedBy = d.created.Add(2 * d.timing.reconnectWindow())
		now := d.created
		for now.Sub(d.lastHeardLocked("late")) <= d.timing.suspectAfter() && now.Sub(d.created) < time.Hour {
			now = now.Add(time.Second)
			d.extendReturn(now, sessions)
		}
		if got := now.Sub(d.created); got != want {
			t.Errorf("%d new sessions a second: a missing node is suspect after %s, want %s", sessions, got, want)
		}
	}
}

func TestUpdatesAnswerHeartbeatsInALargeCluster(t *testing.T) {
	for nodes, want := range map[int]int{0: 4, nodesPerStep: 2} {
		inWorld(t, func(w *world) {
			w.d.mu.Lock()
			w.d.timing.nodes, w.d.timing.period = nodes, time.Minute // nodes are counted once in a period
			w.d.mu.Unlock()
			pacing.Send(w.d.periodChanged)
			a := w.connect("n1")
			time.Sleep(100 * time.Millisecond)
			for i := range 3 { // the first heartbeat always gets a response, and the fourth follows no update
				w.run(fmt.Sprint("t", i), "n2")
				time.Sleep(250 * time.Millisecond)
			}
			time.Sleep(250 * time.Millisecond)
			a.locked(func() {
				if a.responses != want {
					t.Errorf("%d nodes: %d of 4 heartbeats were answered, want %d", nodes, a.responses, want)
				}
			})
		})
	}
}
