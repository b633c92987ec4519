package plan

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNodeBehindRouterKeepsItsSourceWithoutTunnels(t *testing.T) {
	in := example()
	in.Self.WireGuard = &cluster.WireGuard{Public: addr("198.51.100.1")}
	if got := build(t, in, nil).Table.Source; got != in.Self.Underlay {
		t.Errorf("without tunnels the source is %v, want %v", got, in.Self.Underlay)
	}
	in.Peers[0].TunnelOnly, in.Peers[0].TunnelAddr = true, addr("16.0.0.4")
	if got := build(t, in, nil).Table.Source; got != dummySource {
		t.Errorf("with a tunnel the source is %v, want %v", got, dummySource)
	}
}
