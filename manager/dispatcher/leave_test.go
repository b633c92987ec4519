package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestANodeThatLeaves(t *testing.T) {
	for _, stopping := range []time.Duration{0, time.Minute} {
		inWorld(t, func(w *world) {
			leave := func(instance string) swarm.NodeStatus {
				a := w.connectWith("n1", protocol.FromAgent{Left: instance})
				<-a.ended
				a.close()
				return w.store.Snapshot().Node("n1").Status
			}
			original := w.connectAs("n1", "original")
			if got := leave("clone"); got.State != swarm.NodeStateReady {
				w.t.Errorf("after a clone has left, the node is %+v", got)
			}
			original.close()
			time.Sleep(stopping)
			want := swarm.NodeStatus{State: swarm.NodeStateDown, Message: cluster.NodeLeftMessage, Addr: "192.0.2.9"}
			got := leave("original")
			time.Sleep(time.Minute)
			if later := w.store.Snapshot().Node("n1").Status; got != want || later != want {
				w.t.Errorf("the node is %+v, and later %+v", got, later)
			}
		})
	}
}
