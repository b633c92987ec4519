package alloc

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestPortsWithHostAddressesAreTaken(t *testing.T) {
	held := Ports{{"tcp@127.0.0.1", FirstDynamicPort}: "db", {"udp", FirstDynamicPort + 1}: "dns"}
	if taken := held.takenDynamic("tcp"); !taken[0] || taken[1] {
		t.Errorf("taken: %v, want the first number only", taken[:2])
	}
	for protocol, want := range map[swarm.PortConfigProtocol]string{
		"tcp": "db", "tcp@127.0.0.1": "db", "tcp@::1": "", "udp": "",
	} {
		requested := []swarm.PortConfig{{Protocol: protocol, PublishedPort: FirstDynamicPort}}
		if _, other := held.FirstTaken(requested, "web"); other != want {
			t.Errorf("%s is held by %q, want %q", protocol, other, want)
		}
		if _, other := held.FirstTaken(requested, "db"); other != "" {
			t.Errorf("%s conflicts with the service's own port", protocol)
		}
	}
}
