package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The old replica is on n1, whose version checks nothing. n2 checks.
func TestAnUpdateBesideAnEarlierVersionIsNotedAsUnchecked(t *testing.T) {
	for _, nodeID := range []string{"n1", "n2"} {
		inWorld(t, func(w *world) {
			w.back(swarm.ResolutionModeVIP)
			a, b := w.connect("n1"), w.connectWithHello("n2", protocol.Hello{DataPlane: true, Readiness: true})
			defer a.close()
			defer b.close()
			w.assignBack("old", "n1", "10.0.1.5")
			a.report("old", swarm.TaskStateRunning)
			svc, next := *w.store.Snapshot().Service(backService), *w.task("old")
			svc.SpecVersion.Index, svc.UpdateStatus = 9, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			next.ID, next.NodeID, next.Replaces, next.SpecVersion = "new", nodeID, "old", svc.SpecVersion
			next.Status.State = swarm.TaskStateAssigned
			w.commit(cluster.UpdateOf(&svc), cluster.CreateOf(&next))
			time.Sleep(time.Second)
			if !w.d.Unchecked("new") || w.d.Unchecked("old") {
				t.Errorf("on %s: the new task: %t, the old one: %t", nodeID, w.d.Unchecked("new"), w.d.Unchecked("old"))
			}
			w.commit(cluster.RemoveOf(w.task("new")))
			if time.Sleep(time.Second); w.d.Unchecked("new") {
				t.Error("a removed task is remembered")
			}
		})
	}
}
