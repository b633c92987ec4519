package hostrange

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func route(prefix string) Range { return Range{Route, netip.MustParsePrefix(prefix), "eth0"} }

func TestRangesTravelInTheDescription(t *testing.T) {
	var n cluster.Node
	n.Description.Engine.Labels = map[string]string{"zone": "a"}
	n.Description = With(n.Description, Normalize([]Range{
		Single(NameServer, netip.MustParseAddr("10.0.0.2"), ""), route("10.0.5.0/24"), route("10.0.5.0/24"),
		route("128.0.0.0/1"), route("127.0.0.53/32"), route("fd00::/64"), {},
	}))
	if got := With(n.Description, nil).Engine.Labels; fmt.Sprint(got) != "map[zone:a]" {
		t.Errorf("labels without ranges: %v", got)
	}
	if got := fmt.Sprint(Of(&n)); got != "[route 10.0.5.0/24 dev eth0 nameserver 10.0.0.2]" {
		t.Errorf("ranges: %s", got)
	}
}

func TestManyRoutesAreWidened(t *testing.T) {
	all := []Range{Single(Address, netip.MustParseAddr("192.0.2.1"), "eth0")}
	for i := range 600 {
		all = append(all, route(fmt.Sprintf("10.%d.%d.0/26", i/100, i%100)))
	}
	got := Normalize(slices.Clone(all))
	if len(got) > maxRanges || !slices.Contains(got, all[0]) || len(Overlapping(got, route("10.99.0.0/16").Prefix)) > 0 {
		t.Fatalf("got %v", got)
	}
	for _, r := range all {
		if len(Overlapping(got, r.Prefix)) == 0 {
			t.Fatalf("%v is lost", r)
		}
	}
}

func FuzzOf(f *testing.F) {
	f.Add("route 10.0.0.1/24 eth0, nameserver ::1/128 , route 0.0.0.0/0")
	f.Fuzz(func(t *testing.T, text string) {
		var n cluster.Node
		n.Description.Engine.Labels = map[string]string{label: text}
		for _, r := range Of(&n) {
			if !r.Prefix.Addr().Is4() || r.Prefix != r.Prefix.Masked() || r.Prefix.Bits() < widest {
				t.Errorf("got %v", r)
			}
		}
	})
}
