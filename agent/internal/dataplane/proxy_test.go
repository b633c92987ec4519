package dataplane

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A replica stops after the acknowledgement, so the proxy must have stopped using it. The kernel does not wait.
func TestRoutesAreAcknowledgedWhenTheProxyHasThem(t *testing.T) {
	var proxyHasThem func()
	s := New(Config{
		NodeID: "n1", Mesh: failingMesh{}, Triggers: NewTriggers(), Record: func(*protocol.Mesh) {},
		Node:  func() (*cluster.Node, []*cluster.Network) { return &cluster.Node{DataAddr: "192.0.2.1"}, nil },
		Proxy: func(_ []protocol.MeshService, done func()) { proxyHasThem = done },
	})
	var acks []protocol.MeshAck
	s.Update(&protocol.Mesh{Seq: 7}, func(a protocol.MeshAck) { acks = append(acks, a) })
	if err := s.Sync(t.Context()); err != nil || len(acks) > 0 || !s.Status().Applied {
		t.Fatalf("before the proxy has responded: %v, acks %v, status %+v", err, acks, s.Status())
	}
	if proxyHasThem(); len(acks) != 1 || acks[0] != (protocol.MeshAck{Seq: 7}) {
		t.Errorf("the acks are %v", acks)
	}
}
