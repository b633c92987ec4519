package overlay

import (
	"maps"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// The kernel accepts a longer attribute, but logs a warning. The sizes are those of net/core/fib_rules.c.
func TestAttributesOfReplyRulesHaveTheKernelsSizes(t *testing.T) {
	want := map[uint16]int{
		unix.FRA_PRIORITY: 4, unix.FRA_SRC: 16, unix.FRA_IP_PROTO: 1, unix.FRA_SPORT_RANGE: 4,
		unix.FRA_SUPPRESS_PREFIXLEN: 4,
	}
	got := map[uint16]int{}
	ports := []plan.PortKey{{Protocol: plan.TCP, Port: 80}, {Protocol: plan.UDP, Port: 53}}
	for _, rule := range replyRules(netip.MustParseAddr("fd00::1"), ports) {
		attributes, err := nl.ParseRouteAttr(rule.request().Serialize()[unix.SizeofNlMsghdr+unix.SizeofRtMsg:])
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range attributes {
			got[a.Attr.Type] = len(a.Value)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("sizes by attribute: got %v, want %v", got, want)
	}
}
