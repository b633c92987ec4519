package orchestrator

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

func TestSubnetsAvoidWhatNodesUse(t *testing.T) {
	for _, tc := range []struct{ name, pool, routes, want string }{
		{"nothing in the way", "10.0.0.0/8", "192.168.1.0/24", "10.255.0.0/16 10.0.1.0/24 10.0.2.0/24"},
		{"a VPC", "10.0.0.0/8", "10.0.5.0/24 10.255.255.53/32", "10.254.0.0/16 10.1.0.0/24 10.1.1.0/24"},
		{"a VPN has the pool", "10.0.0.0/8", "10.0.0.0/8 10.1.0.0/24", "172.27.0.0/16 172.24.0.0/24 172.24.1.0/24"},
		{"a pool around a LAN", "10.20.0.0/16", "10.20.2.0/23", "10.20.192.0/18 10.20.1.0/24 10.20.4.0/24"},
		{"a small pool", "10.20.0.0/22", "10.20.1.0/24", "10.20.0.0/24 10.20.2.0/24 10.20.3.0/24"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSim(t)
			c := &cluster.Cluster{}
			change := cluster.CreateOf
			c.ID, c.Spec.Name = "cluster", cluster.ClusterName
			if old := s.state.Snapshot().Cluster(); old != nil {
				*c, change = *old, cluster.UpdateOf
			}
			c.DefaultAddrPool = []string{tc.pool}
			s.commit(change(c))
			for i, route := range strings.Fields(tc.routes) {
				s.addNode(fmt.Sprint("n", i), func(n *cluster.Node) {
					n.Description = hostrange.With(n.Description,
						[]hostrange.Range{{Kind: hostrange.Route, Prefix: netip.MustParsePrefix(route)}})
				})
			}
			var got []string
			for _, name := range []string{"ingress", "a", "b"} {
				s.addNetwork(name, func(n *cluster.Network) { n.Spec.Ingress = name == "ingress" })
				s.settle()
				got = append(got, subnetsOf(s.state.Snapshot().NetworkNamed(name)))
			}
			if strings.Join(got, " ") != tc.want {
				t.Errorf("got %v, want %s", got, tc.want)
			}
		})
	}
}

// Nodes that join late still get low addresses, and tasks can use all the others.
func TestIngressHasRoomFor5000NodesAndTheirTasks(t *testing.T) {
	obj := &cluster.Network{VNI: firstVNI}
	obj.Spec.Ingress = true
	obj.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.255.0.0/16", Gateway: "10.255.0.1"}}}
	pool, seen := newNetwork(obj).pools[0], map[uint32]bool{}
	for node := range 5000 {
		_, at, ok := pool.AllocateForNode()
		if !ok || at&0xc000 != 0 {
			t.Fatalf("node %d has number %#x (%v)", node, at, ok)
		}
		seen[at] = true
		for range 10 {
			_, at, _ := pool.Allocate()
			seen[at] = true
		}
	}
	for _, at, ok := pool.Allocate(); ok; _, at, ok = pool.Allocate() {
		seen[at] = true
	}
	if len(seen) != 65533 {
		t.Errorf("%d different addresses", len(seen))
	}
}
