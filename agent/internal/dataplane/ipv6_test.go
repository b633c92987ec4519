package dataplane

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Each port has its own replicas with IPv6, by the target port that a replica was started with.
func TestMarkIPv6(t *testing.T) {
	ports, err := publishedPorts(protocol.MeshService{
		Ports: []swarm.PortConfig{{PublishedPort: 80, TargetPort: 80}, {PublishedPort: 80, TargetPort: 80, Protocol: "udp"}},
		Backends: []protocol.Backend{
			{TaskID: "a", IPv6: "networks"},
			{TaskID: "b", Addr: "10.0.0.2", IPv6: "80/tcp networks"},
			{TaskID: "c", Addr: "10.0.0.3", IPv6: "8080/tcp 80/udp"},
			{TaskID: "d", Addr: "10.0.0.4"},
			{TaskID: "e", Addr: "10.0.0.5", IPv6: "81/tcp",
				Own: &protocol.Endpoints{Ports: []swarm.PortConfig{{PublishedPort: 80, TargetPort: 81}}}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"be", "c"} {
		got := ""
		for _, b := range ports[i].Backends {
			if b.IPv6 {
				got += b.TaskID
			}
		}
		if got != want {
			t.Errorf("%s: replicas %q have IPv6, want %q", ports[i].Protocol, got, want)
		}
	}
}
