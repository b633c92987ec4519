package plan

import (
	"net/netip"
	"slices"
	"testing"
)

func TestPacketsFitTheUnderlay(t *testing.T) {
	for name, c := range map[string]struct {
		underlay    int
		change      func(*Input)
		path, reply int
		fragments   bool
	}{
		"unknown":          {},
		"Ethernet":         {underlay: 1500},
		"jumbo frames":     {underlay: 9001},
		"one byte less":    {underlay: 1499, path: 1449, fragments: true},
		"as the network's": {underlay: 1450, path: 1400, fragments: true},
		"Tailscale":        {underlay: 1280, path: 1230, reply: 1280, fragments: true},
		"too small for v6": {underlay: 1200, path: 1150, reply: 1280, fragments: true},
		"one large network": {underlay: 1500, path: 1450, fragments: true,
			change: func(in *Input) { in.Networks[1].MTU = 8950 }},
		"small networks": {underlay: 1460,
			change: func(in *Input) { in.Networks[0].MTU, in.Networks[1].MTU = 1410, 1410 }},
		"no peer": {underlay: 1460, path: 1410, change: func(in *Input) { in.UnderlayDevice = "" }},
		"IPv6 between nodes": {underlay: 1460, path: 1390,
			change: func(in *Input) { in.Self.Underlay = addr("2001:db8::1") }},
	} {
		t.Run(name, func(t *testing.T) {
			in := example()
			in.UnderlayMTU, in.UnderlayDevice = c.underlay, "eth0"
			in.Networks[0].Subnet6 = netip.MustParsePrefix("fd00::/64")
			if c.change != nil {
				c.change(&in)
			}
			four := build(t, in, nil)
			six := IPv6(in, four)
			if four.Table.PathMTU != c.path || six.Table.PathMTU != c.path {
				t.Errorf("path MTU %d, and %d for IPv6, want %d", four.Table.PathMTU, six.Table.PathMTU, c.path)
			}
			hasRule := slices.ContainsFunc(four.Rules, func(r Rule) bool { return r.Table == MarkOversized })
			hasRoute := slices.ContainsFunc(four.Routes, func(r Route) bool { return r.Table == MarkOversized })
			if hasRule != c.fragments || hasRoute != c.fragments {
				t.Errorf("for fragments: rule %t, route %t, want %t", hasRule, hasRoute, c.fragments)
			}
			for _, r := range six.Routes {
				if isReply := r.Dst.Bits() == 0; isReply && r.MTU != c.reply || !isReply && r.MTU != 0 {
					t.Errorf("%+v, want the MTU %d only for replies to the outside", r, c.reply)
				}
			}
		})
	}
}
