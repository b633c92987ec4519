package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/implicitdata"
)

func TestOnlyARebootingNodeIsExpectedBack(t *testing.T) {
	for _, announces := range []bool{true, false} {
		inWorld(t, func(w *world) {
			w.commitCluster(func(c *cluster.Cluster) { c.FeatureLevel = cluster.FeatureReboots.Level })
			a := w.connectWithHello("n1", protocol.Hello{})
			a.send(protocol.FromAgent{Hello: &protocol.Hello{Rebooting: announces}})
			synctest.Wait()
			a.stop() // as in a power cut, the connection stays open
			defer a.close()
			w.expectRebooting(swarm.NodeStateDown, announces)
			defer w.connectWithHello("n1", protocol.Hello{}).close()
			w.expectRebooting(swarm.NodeStateReady, false)
		})
	}
}

func TestNodesAreExpectedBackAfterAnOutageButNotAfterAnElection(t *testing.T) {
	for ago, want := range map[time.Duration]bool{time.Minute: true, 5 * time.Second: false} {
		inWorldAfter(t, func() Former { return Former{NodeID: "n1", Heard: time.Now().Add(-ago)} }, func(w *world) {
			w.commitCluster(func(c *cluster.Cluster) { c.FeatureLevel = cluster.FeatureReboots.Level })
			w.commit(cluster.PatchNode("n1", cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}}))
			w.expectRebooting(swarm.NodeStateDown, want)
		})
	}
}

func (w *world) expectRebooting(state swarm.NodeState, want bool) {
	w.t.Helper()
	time.Sleep(time.Minute)
	if n := w.store.Snapshot().Node("n1"); n.Status.State != state || n.Rebooting != want {
		w.t.Errorf("the node is %s, rebooting: %t; want %s, %t", n.Status.State, n.Rebooting, state, want)
	}
}

func TestARebootRaisesTheFeatureLevelOnlyForImplicitData(t *testing.T) {
	for paths, want := range map[string]bool{"/data": true, "": false} {
		inWorld(t, func(w *world) {
			svc, task := &cluster.Service{}, &cluster.Task{}
			svc.ID, svc.Spec.Name, svc.Spec.Labels = "db", "db", map[string]string{stacklabel.Key: "shop"}
			task.ID, task.ServiceID, task.NodeID = "t", "db", "n1"
			task.Labels = map[string]string{implicitdata.LabelPaths: paths}
			w.commit(cluster.CreateOf(svc), cluster.CreateOf(task), cluster.CreateOf(&cluster.Release{ID: "r", Stack: "shop"}))
			if got := storesReboot(w.store.Snapshot(), "n1"); got != want {
				w.t.Errorf("with data in %q, the reboot is stored: %t", paths, got)
			}
		})
	}
}
