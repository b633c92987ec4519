package dispatcher

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestDuplicateNodeIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		original := w.connectAs("n1", "first")
		defer original.close()
		for range 3 { // each attempt is refused
			copied := w.connectAs("n1", "second")
			time.Sleep(defaultPeriod)
			copied.locked(func() {
				if !strings.Contains(copied.refused, "already connected from another machine at 192.0.2.9") ||
					!strings.Contains(copied.refused, `"miniswarm leave --force"`) || copied.left != "" {
					t.Errorf("refused with %q, told to leave with %q", copied.refused, copied.left)
				}
			})
			<-copied.ended
			copied.close()
		}
		select {
		case <-original.ended:
			t.Error("the original machine has lost its session")
		default:
		}
		if err := w.d.CheckDuplicate("n1", "second"); err == nil {
			t.Error("the copy is not recognised")
		}
		if err := w.d.CheckDuplicate("n1", "first"); err != nil {
			t.Errorf("the original machine counts as a copy: %v", err)
		}
	})
}

// A daemon that restarts after a power failure has a new instance, and its former session may still be open.
func TestRestartedDaemonIsNotADuplicate(t *testing.T) {
	inWorld(t, func(w *world) {
		before := w.connectAs("n1", "first")
		before.stop() // silent, but not closed
		after := w.connectAs("n1", "second")
		defer after.close()
		time.Sleep(defaultPeriod)
		<-before.ended
		after.locked(func() {
			if after.refused != "" || after.period == 0 {
				t.Errorf("refused: %q, period %v", after.refused, after.period)
			}
		})
		before.close()
		again := w.connectAs("n1", "second") // the same daemon, over another connection
		defer again.close()
		again.locked(func() {
			if again.period == 0 {
				t.Error("the second session of the same daemon has to wait")
			}
		})
	})
}

// A new leader has no session yet that tells the original from its copy, and the copy may connect first.
func TestNewLeaderPrefersTheOriginalMachine(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commit(cluster.PatchNode("n1", cluster.NodePatch{Instance: "first"}))
		copied := w.connectAs("n1", "second")
		time.Sleep(defaultPeriod / 2)
		original := w.connectAs("n1", "first")
		defer original.close()
		time.Sleep(2 * defaultPeriod)
		<-copied.ended
		copied.close()
		original.locked(func() {
			if copied.refused == "" || original.refused != "" || original.period == 0 {
				t.Errorf("the copy was refused with %q, the original with %q", copied.refused, original.refused)
			}
		})
		original.close()
		again := w.connectAs("n1", "third") // later in the term, no session has to wait
		defer again.close()
		again.locked(func() {
			if again.period == 0 {
				t.Error("a restarted daemon has to wait")
			}
		})
	})
}

// After an upgrade, people shorten the period again while restarted daemons may still wait for a new leader.
func TestShorterPeriodShortensTheWaitForADuplicate(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commit(cluster.PatchNode("n1", cluster.NodePatch{Instance: "first"}))
		w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Dispatcher.HeartbeatPeriod = 20 * time.Second })
		restarted := w.connectAs("n1", "second")
		defer restarted.close()
		w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Dispatcher.HeartbeatPeriod = defaultPeriod })
		time.Sleep(2 * defaultPeriod)
		restarted.locked(func() {
			if restarted.period == 0 {
				t.Error("the restarted daemon has no session one period before its node is Down")
			}
		})
	})
}

// Silence that a long period allowed does not count against the original machine when the period is shortened.
func TestShorterPeriodDoesNotLetACopyIn(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Dispatcher.HeartbeatPeriod = 20 * time.Second })
		original := w.connectAs("n1", "first")
		defer original.close()
		original.stop() // its next heartbeat is not due yet
		copied := w.connectAs("n1", "second")
		defer copied.close()
		time.Sleep(2 * time.Second)
		w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Dispatcher.HeartbeatPeriod = defaultPeriod })
		time.Sleep(defaultPeriod / 2)
		copied.locked(func() {
			if copied.period != 0 {
				t.Error("the copy has the session before the original could follow the new period")
			}
		})
		time.Sleep(defaultPeriod)
		copied.locked(func() {
			if copied.period == 0 {
				t.Error("the copy has no session, although the original stays silent")
			}
		})
	})
}

// When daemons restart one after the other, one may wait for a leader that then steps down. If it were refused, it
// would take itself for a copy, and pause until its node is nearly Down.
func TestLeaderThatStepsDownRefusesNobody(t *testing.T) {
	for range 200 { // a refusal would race with the closing of the connection
		inWorld(t, func(w *world) {
			w.commit(cluster.PatchNode("n1", cluster.NodePatch{Instance: "first"}))
			restarted := w.connectAs("n1", "second")
			w.d.mu.Lock()
			for s := range w.d.served {
				s.end(ErrStopped)
			}
			w.d.mu.Unlock()
			<-restarted.ended
			restarted.close()
			restarted.locked(func() {
				if restarted.refused != "" {
					w.t.Fatalf("refused: %s", restarted.refused)
				}
			})
		})
	}
}
