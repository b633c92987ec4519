package overlay

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestHairpinIsSetOnlyOnTheMeshsBridges(t *testing.T) {
	for _, c := range []struct {
		bridge string
		want   []string
	}{
		{"msb-a", []string{"veth-msb-a"}},
		{"", []string{"veth-msb-a", "veth-msb-b"}},
		{"docker0", nil},
	} {
		t.Run(c.bridge, func(t *testing.T) {
			namespace(t)
			for _, name := range []string{"msb-a", "msb-b", "docker0"} {
				bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
				bridge.Name = name
				if err := netlink.LinkAdd(bridge); err != nil {
					t.Fatal(err)
				}
				port := netlink.NewVeth(netlink.NewLinkAttrs())
				port.Name, port.PeerName, port.MasterIndex = "veth-"+name, "peer-"+name, bridge.Index
				if err := netlink.LinkAdd(port); err != nil {
					t.Fatal(err)
				}
			}
			k, err := Open("")
			if err != nil {
				t.Fatal(err)
			}
			defer k.Close()
			if err := k.Hairpin(c.bridge); err != nil {
				t.Fatal(err)
			}
			ports, err := listBridgePorts()
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, port := range ports {
				if options := port.Attrs().Protinfo; options != nil && options.Hairpin {
					got = append(got, port.Attrs().Name)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("hairpin mode on %v, want %v", got, c.want)
			}
		})
	}
}
