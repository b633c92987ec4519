package alloc

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestIPPool(t *testing.T) {
	for _, tc := range []struct {
		name   string
		config swarm.IPAMConfig
		want   string // all addresses in the order they are given
	}{
		{"hosts without network, broadcast and gateway", swarm.IPAMConfig{Subnet: "10.0.0.0/29", Gateway: "10.0.0.1"},
			"10.0.0.2/29 10.0.0.3/29 10.0.0.4/29 10.0.0.5/29 10.0.0.6/29"},
		{"a subnet written as one of its addresses", swarm.IPAMConfig{Subnet: "10.0.0.5/30", Gateway: "10.0.0.6"},
			"10.0.0.5/30"},
		{"a range", swarm.IPAMConfig{Subnet: "10.0.0.0/24", Range: "10.0.0.128/30", Gateway: "10.0.0.129"},
			"10.0.0.128/24 10.0.0.130/24 10.0.0.131/24"},
		{"a range at the end of the subnet", swarm.IPAMConfig{Subnet: "10.0.0.0/24", Range: "10.0.0.252/30"},
			"10.0.0.252/24 10.0.0.253/24 10.0.0.254/24"},
		{"a range elsewhere is no range", swarm.IPAMConfig{Subnet: "10.0.0.0/30", Range: "10.1.0.0/30"},
			"10.0.0.1/30 10.0.0.2/30"},
		{"two hosts", swarm.IPAMConfig{Subnet: "10.0.0.0/31"}, "10.0.0.0/31 10.0.0.1/31"},
		{"one host", swarm.IPAMConfig{Subnet: "10.0.0.9/32"}, "10.0.0.9/32"},
		{"the last subnet there is", swarm.IPAMConfig{Subnet: "255.255.255.252/30"}, "255.255.255.253/30 255.255.255.254/30"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p, ok := NewIPPool(tc.config)
			if !ok {
				t.Fatal("no pool")
			}
			var got []string
			for {
				cidr, at, ok := p.Allocate()
				if !ok {
					break
				}
				if back, ok := p.Offset(cidr); !ok || back != at {
					t.Errorf("%s is at %d, given at %d", cidr, back, at)
				}
				got = append(got, cidr)
			}
			if text := strings.Join(got, " "); text != tc.want {
				t.Errorf("got %s, want %s", text, tc.want)
			}
		})
	}
	for _, bad := range []string{"", "10.0.0.0", "fd00::/64"} {
		if _, ok := NewIPPool(swarm.IPAMConfig{Subnet: bad}); ok {
			t.Errorf("%q makes a pool", bad)
		}
	}
}

func TestIPPoolOrderAndHolders(t *testing.T) {
	p, _ := NewIPPool(swarm.IPAMConfig{Subnet: "10.0.0.0/29", Gateway: "10.0.0.1"})
	give := func(want string) uint32 {
		t.Helper()
		cidr, at, _ := p.Allocate()
		if cidr != want {
			t.Fatalf("got %q, want %q", cidr, want)
		}
		return at
	}
	two := give("10.0.0.2/29")
	if !p.Release(two) {
		t.Error("the address is still held")
	}
	three := give("10.0.0.3/29") // not the one just freed
	p.Hold(three)
	p.Hold(three)
	for range 2 {
		if p.Release(three) {
			t.Error("free while somebody holds it")
		}
	}
	if !p.Release(three) {
		t.Error("held after everybody left")
	}
	give("10.0.0.4/29")
	give("10.0.0.5/29")
	give("10.0.0.6/29")
	give("10.0.0.2/29") // after the last address, the first free one
	p.ResumeAfter(5)
	p.Release(two)
	give("10.0.0.2/29")
	if _, ok := p.Offset("10.1.0.2/24"); ok {
		t.Error("found an address of another subnet")
	}
	if _, ok := p.Offset("nonsense"); ok {
		t.Error("found nonsense")
	}
	if at, ok := p.Offset("10.0.0.4"); !ok || at != 4 {
		t.Error("an address without prefix length is not found")
	}
}
