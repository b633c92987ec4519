package dualstack

import (
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func network(spec swarm.NetworkSpec, subnets ...string) *swarm.Network {
	n := &swarm.Network{ID: "abc", Spec: spec, IPAMOptions: &swarm.IPAMOptions{}}
	for _, s := range subnets {
		n.IPAMOptions.Configs = append(n.IPAMOptions.Configs, swarm.IPAMConfig{Subnet: s})
	}
	return n
}

// Nodes of all versions must compute the same addresses.
func TestAddresses(t *testing.T) {
	dual, four := swarm.NetworkSpec{IPv6Enabled: true}, netip.MustParseAddr("10.0.1.20")
	for _, c := range []struct {
		network *swarm.Network
		want    string
	}{
		{network(dual, "10.0.1.0/24"), "fdba:7816:bf8f::14"},
		{network(swarm.NetworkSpec{Ingress: true}, "10.0.0.0/16"), "fdba:7816:bf8f::114"},
		{network(dual, "FD00::5ff/120", "10.0.1.16/28"), "fd00::504"},
		{network(dual, "10.0.1.0/24", "fd00::/124"), ""},
		{network(dual, "10.0.2.0/24"), ""},
		{network(swarm.NetworkSpec{}, "10.0.1.0/24"), ""},
		{&swarm.Network{Spec: dual}, ""},
	} {
		s := Of(c.network)
		if want, _ := netip.ParseAddr(c.want); s.To6(four) != want || want.IsValid() && s.To4(want) != four {
			t.Errorf("%v: %v and back %v, want %v", s, s.To6(four), s.To4(want), want)
		}
	}
	for _, six := range []string{"fd00::100", "fd00::1:0:5", "fd01::5"} {
		if got := Of(network(dual, "10.0.1.0/24", "fd00::/64")).To4(netip.MustParseAddr(six)); got.IsValid() {
			t.Errorf("%s has the IPv4 address %v", six, got)
		}
	}
}
