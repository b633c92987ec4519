package specs

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func onAddresses(protocols ...swarm.PortConfigProtocol) *swarm.EndpointSpec {
	var e swarm.EndpointSpec
	for _, p := range protocols {
		e.Ports = append(e.Ports, swarm.PortConfig{Protocol: p, PublishedPort: 80, TargetPort: 8000})
	}
	return &e
}

func TestWidenedPorts(t *testing.T) {
	for change, want := range map[[2]swarm.PortConfigProtocol]int{
		{"tcp@127.0.0.1", "tcp"}: 1, {"tcp", "tcp@127.0.0.1"}: 0, {"tcp@::1", "tcp@::1"}: 0, {"tcp@::1", "udp"}: 0,
		{"tcp@127.0.0.1", "tcp@0.0.0.0"}: 1, {"tcp@0.0.0.0", "tcp@0.0.0.0"}: 0, {"tcp", "tcp"}: 0,
	} {
		before, after := onAddresses(change[0]), onAddresses(change[1])
		got := WidenedPorts(swarm.ServiceSpec{EndpointSpec: before}, swarm.ServiceSpec{EndpointSpec: after})
		if len(got) != want {
			t.Errorf("%v: %q, want %d warnings", change, got, want)
		}
	}
}

func TestHostAddressesAreValidated(t *testing.T) {
	for ports, valid := range map[[2]swarm.PortConfigProtocol]bool{
		{"tcp@127.0.0.1", "tcp@::1"}: true, {"tcp@127.0.0.1", "udp"}: true, {"tcp@127.0.0.1", "tcp"}: false,
		{"tcp@::1", "TCP@0::1"}: false, {"tcp@localhost", "udp"}: false, {"icmp@::1", "udp"}: false,
	} {
		e := onAddresses(ports[:]...)
		if err := normalizeEndpoint(e); err != nil {
			t.Fatal(err)
		}
		if err := validateEndpoint(e); (err == nil) != valid {
			t.Errorf("%v: %v, want valid: %t", ports, err, valid)
		}
	}
}
