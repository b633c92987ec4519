package orchestrator

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestPortsWithHostAddressesAreTaken(t *testing.T) {
	held := map[port]string{{"tcp@127.0.0.1", firstDynamicPort}: "db", {"udp", firstDynamicPort + 1}: "dns"}
	if taken := takenDynamicPorts(held, "tcp"); !taken[0] || taken[1] {
		t.Errorf("taken: %v, want the first number only", taken[:2])
	}
	for protocol, want := range map[swarm.PortConfigProtocol]string{
		"tcp": "db", "tcp@127.0.0.1": "db", "tcp@::1": "", "udp": "",
	} {
		asked := []swarm.PortConfig{{Protocol: protocol, PublishedPort: firstDynamicPort}}
		if _, other := firstTakenPort(held, asked, "web"); other != want {
			t.Errorf("%s is held by %q, want %q", protocol, other, want)
		}
		if _, other := firstTakenPort(held, asked, "db"); other != "" {
			t.Errorf("%s conflicts with the service's own port", protocol)
		}
	}
}
