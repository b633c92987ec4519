package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/ports"
)

// replicaCounts is a kernel and a DNS server that note how many replicas they have.
type replicaCounts struct {
	Mesh
	applying      func()
	routed, named int
}

func (c *replicaCounts) Apply(_ context.Context, in plan.Input) error {
	c.applying()
	c.routed = len(in.Virtuals[0].Backends)
	return nil
}

func (c *replicaCounts) Set(t names.Table) error {
	c.named = len(t.Networks[0].Services[0].Tasks)
	return nil
}

// The number of replicas on each network decides to which virtual IP a name leads. Only for a service with
// replicas on different networks does the DNS server wait for the kernel.
func TestNamesOfAMovingServiceFollowTheKernel(t *testing.T) {
	for _, tc := range []struct {
		name     string
		networks []protocol.MeshNetwork
		early    int // replicas that are named before the kernel has the new one
	}{
		{"one network", []protocol.MeshNetwork{{NetworkID: "n", VIP: "10.0.2.7"}}, 1},
		{"moving", []protocol.MeshNetwork{{NetworkID: "n", VIP: "10.0.2.7"}, {NetworkID: "old"}}, 0},
	} {
		c := &replicaCounts{}
		node := &cluster.Node{DataAddr: "192.0.2.1", Attachments: map[string]string{"n": "10.0.2.3/24"}}
		s := New(Config{
			NodeID: "n1", Mesh: c, Names: c, Triggers: NewTriggers(), Logger: slog.New(slog.DiscardHandler),
			Node: func() (*cluster.Node, []*cluster.Network) {
				return node, []*cluster.Network{overlayNetwork("n", "net", 4097, nil)}
			},
			Clients: func() map[netip.Addr]names.Client { return nil },
			Record:  func(*protocol.Mesh) {},
		})
		var got [][2]int // routed and named replicas
		note := func() { got = append(got, [2]int{c.routed, c.named}) }
		c.applying = func() {
			s.updateNames() // as for a new container
			note()
		}
		web := protocol.MeshService{ServiceID: "s", Networks: tc.networks}
		for _, backends := range [][]protocol.Backend{
			nil,
			{{TaskID: "t", NodeID: "n1", Networks: []protocol.BackendAddr{{NetworkID: "n", Addr: "10.0.2.8"}}}},
		} {
			web.Backends = backends
			s.Update(&protocol.Mesh{Services: []protocol.MeshService{web}}, func(protocol.MeshAck) { note() })
			if err := s.Sync(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if want := [][2]int{{0, 0}, {0, 0}, {0, tc.early}, {1, 1}}; !slices.Equal(got, want) {
			t.Errorf("%s: routed and named replicas before each change of the kernel and at its ack: "+
				"got %v, want %v", tc.name, got, want)
		}
	}
}

// failingMesh is a kernel whose Apply returns err.
type failingMesh struct {
	Mesh
	err error
}

func (m failingMesh) Apply(context.Context, plan.Input) error { return m.err }

// Every stopping replica of the cluster waits for the response. One occupied port must not delay them all.
func TestRoutesAreAcknowledgedAlthoughAPortIsInUse(t *testing.T) {
	inUse := fmt.Errorf("service web: %w", &ports.InUseError{Process: "nginx"})
	for _, tc := range []struct {
		err          error
		acknowledged bool
	}{
		{inUse, true},
		{errors.Join(inUse, inUse), true},
		{errors.Join(inUse, errors.New("no buffer space available")), false},
	} {
		s := New(Config{
			NodeID: "n1", Mesh: failingMesh{err: tc.err}, Triggers: NewTriggers(), Record: func(*protocol.Mesh) {},
			Node: func() (*cluster.Node, []*cluster.Network) { return &cluster.Node{DataAddr: "192.0.2.1"}, nil },
		})
		var acks []protocol.MeshAck
		s.Update(&protocol.Mesh{}, func(a protocol.MeshAck) { acks = append(acks, a) })
		if err := s.Sync(t.Context()); !errors.Is(err, tc.err) || !errors.Is(s.Status().Err, tc.err) {
			t.Errorf("%v: Sync returned %v with the status %v, want the error in both", tc.err, err, s.Status().Err)
		}
		if len(acks) != 1 || (acks[0].Err == "") != tc.acknowledged {
			t.Errorf("%v: acks %+v, want one with acknowledged = %v", tc.err, acks, tc.acknowledged)
		}
	}
}
