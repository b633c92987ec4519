package dataplane

import (
	"context"
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

type noKernel struct{ Mesh }

func (noKernel) Apply(context.Context, plan.Input) error { return nil }

// BenchmarkLargeTable measures one changed replica among 10,000 on 5,000 nodes, from the leader's update to the input
// of the data plane. The benchmark of the same name in package ingress measures the rest.
func BenchmarkLargeTable(b *testing.B) {
	const nodes, replicas = 5000, 10_000
	ip := func(network, i int) string { return fmt.Sprintf("10.%d.%d.%d", network, i>>8, i&255) }
	table := &protocol.Mesh{Complete: true, Services: []protocol.MeshService{{
		ServiceID: "s", Ports: []swarm.PortConfig{{PublishedPort: 80, TargetPort: 80}},
	}}}
	for i := range nodes {
		table.Peers = append(table.Peers,
			protocol.Peer{NodeID: fmt.Sprint(i), Addr: ip(1, i), Attachments: map[string]string{"i": ip(0, i) + "/16"}})
	}
	service := &table.Services[0]
	for i := range replicas {
		service.Backends = append(service.Backends,
			protocol.Backend{TaskID: fmt.Sprintf("%025d", i), NodeID: fmt.Sprint(i % nodes), Addr: ip(0, nodes+i)})
	}
	s := New(Config{
		NodeID:   "1",
		Mesh:     noKernel{},
		Triggers: NewTriggers(),
		Record:   func(*protocol.Mesh) {},
		Node:     func() (*cluster.Node, []*cluster.Network) { return &cluster.Node{}, nil },
	})
	s.Update(table, nil)
	apply := func(b *testing.B, update *protocol.Mesh) {
		s.Update(update, nil)
		if err := s.Sync(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	b.Run("replica", func(b *testing.B) {
		for changed := service.Backends[replicas/2]; b.Loop(); {
			changed.Draining = !changed.Draining
			changes := protocol.BackendChanges{ServiceID: "s", Put: []protocol.Backend{changed}}
			apply(b, &protocol.Mesh{Backends: []protocol.BackendChanges{changes}})
		}
	})
	b.Run("peer", func(b *testing.B) {
		for changed := table.Peers[nodes/2]; b.Loop(); {
			changed.Down = !changed.Down
			apply(b, &protocol.Mesh{Peers: []protocol.Peer{changed}})
		}
	})
}
