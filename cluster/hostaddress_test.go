package cluster

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestHostAddressIsPartOfProtocol(t *testing.T) {
	for text, want := range map[string]swarm.PortConfigProtocol{
		"": "", "::": "", "[::]": "", "0.0.0.0": "tcp@0.0.0.0", "127.0.0.1": "tcp@127.0.0.1", "[0::1]": "tcp@::1",
		"::ffff:127.0.0.1": "tcp@127.0.0.1", "localhost": "error", "fe80::1": "error", "224.0.0.1": "error",
	} {
		addr, err := ParseHostAddress(text)
		p := WithHostAddress(swarm.PortConfig{}, addr)
		if HostAddress(p) != addr || Transport(p) != "tcp" {
			t.Errorf("%q: %v has the address %v and the transport %s", text, p, HostAddress(p), Transport(p))
		}
		if err != nil {
			p.Protocol = "error"
		}
		if p.Protocol != want {
			t.Errorf("%q: protocol %q, want %q", text, p.Protocol, want)
		}
	}
	for _, malformed := range []swarm.PortConfigProtocol{"tcp@", "tcp@localhost", "tcp@::"} {
		if got := Transport(swarm.PortConfig{Protocol: malformed}); got != malformed {
			t.Errorf("%s counts as %s", malformed, got)
		}
	}
}

func TestPortsOverlap(t *testing.T) {
	for pair, want := range map[[2]swarm.PortConfigProtocol]bool{
		{"", "tcp"}: true, {"tcp", "tcp@::1"}: true, {"tcp@0.0.0.0", "tcp@127.0.0.1"}: true,
		{"udp@::1", "udp@::1"}: true,
		{"udp", "tcp@::1"}:     false, {"tcp@0.0.0.0", "tcp@::1"}: false, {"tcp@127.0.0.1", "tcp@127.0.0.2"}: false,
	} {
		a := swarm.PortConfig{PublishedPort: 80, Protocol: pair[0]}
		b := swarm.PortConfig{PublishedPort: 80, Protocol: pair[1]}
		if PortsOverlap(a, b) != want || PortsOverlap(b, a) != want {
			t.Errorf("%v: want %t", pair, want)
		}
	}
}
