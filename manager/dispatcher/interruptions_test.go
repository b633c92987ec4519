package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func (w *world) lastKeepalive(nodeID string) time.Time {
	switch until := w.keptAliveUntil.Load(); {
	case until == nil || nodeID != "n1":
		return time.Time{}
	case time.Now().Before(*until):
		return time.Now()
	default:
		return *until
	}
}

func (w *world) expectFailed(after time.Duration, want map[string]bool) {
	w.t.Helper()
	time.Sleep(after)
	for id, failed := range want {
		if n := w.store.Snapshot().Node(id); n.Failed() != failed {
			w.t.Errorf("after %s more, %s is %+v", after, id, n.Status)
		}
	}
}

func TestLeaderThatHearsNobodyDoubtsItself(t *testing.T) {
	for _, oneReturns := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.commit(cluster.CreateOf(node("leader")))
			defer w.connect("leader").close()
			a, b := w.connect("n1"), w.connect("n2")
			a.close()
			b.close()
			w.expectFailed(20*time.Second, map[string]bool{"n1": false, "n2": false})
			if !oneReturns {
				w.expectFailed(11*time.Second, map[string]bool{"n1": true, "n2": true})
				return
			}
			defer w.connect("n1").close()
			w.expectFailed(2*time.Second, map[string]bool{"n2": false})
			w.expectFailed(2*time.Second, map[string]bool{"n1": false, "n2": true})
		})
	}
}

func TestLeaderWaitsForItsOwnAgent(t *testing.T) {
	inWorld(t, func(w *world) {
		own := node("leader")
		own.Status.State = swarm.NodeStateReady
		w.commit(cluster.CreateOf(own))
		w.expectFailed(20*time.Second, map[string]bool{"leader": false})
		w.expectFailed(11*time.Second, map[string]bool{"leader": true})
	})
}

func TestNodeFailsWhenItsKeepalivesEnd(t *testing.T) {
	for needsDNS, routes := range map[bool]string{false: "t1 t2 ", true: "t1(draining) t2 "} {
		inWorld(t, func(w *world) {
			w.assign("t1", "n1", 1)
			w.assign("t2", "n2", 2)
			if needsDNS {
				task := *w.task("t1")
				task.NetworksAttachments = append(task.NetworksAttachments,
					swarm.NetworkAttachment{Network: swarm.Network{ID: "back"}, Addresses: []string{"10.0.1.2/24"}})
				w.commit(cluster.UpdateOf(&task))
			}
			a, b := w.connect("n1"), w.connect("n2")
			defer b.close()
			a.report("t1", swarm.TaskStateRunning)
			b.report("t2", swarm.TaskStateRunning)
			a.close()
			w.keptAliveUntil.Store(new(time.Now().Add(20 * time.Second)))
			time.Sleep(10 * time.Second)
			w.expectRoutes(b, routes, "without a daemon")
			if n := w.store.Snapshot().Node("n1"); !n.DaemonStopped() {
				t.Errorf("the node is %+v", n.Status)
			}
			time.Sleep(10 * time.Second)
			w.expectRoutes(b, "t1(draining) t2 ", "a second after the last keepalive")
			w.expectFailed(2200*time.Millisecond, map[string]bool{"n1": true})
		})
	}
}
