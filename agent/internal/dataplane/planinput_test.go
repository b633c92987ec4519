package dataplane

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func TestCachedPeersAgreeWithParsedOnes(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+1, 0))
	cached := parsedPeers{self: "3"}
	table := &protocol.Mesh{}
	for step := range 500 {
		update := &protocol.Mesh{Peers: []protocol.Peer{{NodeID: fmt.Sprint(r.IntN(6)), Addr: "192.0.2.1"}}}
		p := &update.Peers[0]
		if old := table.Peer(p.NodeID); old != nil {
			*p = *old
		}
		switch r.IntN(6) {
		case 0:
			p.Addr = []string{"", "192.0.2.2", "192.0.2.3"}[r.IntN(3)]
		case 1:
			p.Down = !p.Down
		case 2:
			p.Suspect = !p.Suspect
		case 3:
			p.Attachments = map[string]string{"i": fmt.Sprintf("10.0.0.%d/24", r.IntN(200))}
		case 4:
			p.WireGuard = &cluster.WireGuard{}
		case 5:
			update.RemovePeers = []string{p.NodeID}
		}
		table = table.Apply(update)
		want := slices.DeleteFunc(new(parsedPeers).of(table.Peers),
			func(n plan.Node) bool { return n.ID == cached.self })
		if got := cached.of(table.Peers); !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
	}
}

func TestSCTPPortDoesNotFailTheRoutes(t *testing.T) {
	var s protocol.MeshService
	s.Ports = []swarm.PortConfig{
		{Protocol: swarm.PortConfigProtocolSCTP, PublishedPort: 3868, TargetPort: 3868},
		{Protocol: swarm.PortConfigProtocolTCP, PublishedPort: 80, TargetPort: 8000},
	}
	if ports, err := publishedPorts(s); err != nil || len(ports) != 1 || ports[0].Published != 80 {
		t.Errorf("got %v, %v; want port 80 alone", ports, err)
	}
}
