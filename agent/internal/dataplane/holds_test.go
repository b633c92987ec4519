package dataplane

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// holdingMesh is a kernel that notes whether it holds the service db.
type holdingMesh struct {
	Mesh
	held, queues atomic.Bool
}

func (m *holdingMesh) Apply(_ context.Context, in plan.Input) error {
	m.held.Store(in.Holds("db"))
	m.queues.Store(slices.Contains(in.Queued, "db"))
	return nil
}

func TestAHoldEndsWithoutALeader(t *testing.T) {
	const step = 10 * time.Second
	stopping := []protocol.Backend{{TaskID: "old", Draining: true}}
	starting := []protocol.Backend{{TaskID: "new", Draining: true}}
	unproven := []protocol.Backend{{TaskID: "new"}}
	for name, c := range map[string]struct {
		tables [][]protocol.Backend
		want   time.Duration
	}{
		"the same table again": {[][]protocol.Backend{nil, nil}, protocol.HandoverLimit},
		"progress":             {[][]protocol.Backend{stopping, nil, starting}, 2*step + protocol.HandoverLimit},
		"it never listens":     {[][]protocol.Backend{starting, unproven}, protocol.HandoverLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			mesh := &holdingMesh{}
			s := New(Config{
				NodeID: "n1", Mesh: mesh, Triggers: NewTriggers(), Record: func(*protocol.Mesh) {},
				Node: func() (*cluster.Node, []*cluster.Network) { return &cluster.Node{DataAddr: "192.0.2.1"}, nil },
			})
			go func() { _ = s.Run(t.Context()) }()
			end := time.Now().Add(c.want)
			for _, backends := range c.tables {
				db := protocol.MeshService{ServiceID: "db", Hold: true, Queue: true, Backends: backends}
				s.Update(&protocol.Mesh{Services: []protocol.MeshService{db}}, func(protocol.MeshAck) {})
				time.Sleep(step)
			}
			s.SessionEnded()
			time.Sleep(time.Until(end) - time.Second)
			before := mesh.held.Load() && mesh.queues.Load()
			time.Sleep(2 * time.Second)
			if after := mesh.held.Load() || mesh.queues.Load(); !before || after {
				t.Errorf("%s: held before %v: %v, and after it: %v", name, c.want, before, after)
			}
		})
	}
}
