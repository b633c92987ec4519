package dataplane

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/names"
)

func TestNamesPreferEncryptedNetworks(t *testing.T) {
	safe := &cluster.Network{VNI: cluster.VNIEncrypted + 1}
	safe.ID = "safe"
	addr, attached := netip.MustParseAddr("10.0.1.5"), []string{"b", "a", "safe"}
	table := NameTable(&cluster.Node{}, []*cluster.Network{safe}, nil,
		map[netip.Addr]names.Client{addr: {Networks: attached}})
	if got, want := table.Clients[addr].Networks, []string{"safe", "b", "a"}; !slices.Equal(got, want) {
		t.Errorf("names are looked up on %v, want %v", got, want)
	}
	if attached[0] != "b" {
		t.Errorf("the caller's list was changed to %v", attached)
	}
}
