package nft

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/nftables/expr"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

var testRedirect = Redirect{Ingress: netip.MustParseAddr("10.0.0.2"), Own: netip.MustParseAddr("10.0.1.2")}

func TestRedirectIsWrittenOnlyIfItDiffers(t *testing.T) {
	namespace(t)
	r := testRedirect
	for _, ports := range []uint16{1, 10_000} {
		for port := range ports { // with a duplicate
			r.Ports = append(r.Ports, plan.PortKey{Protocol: plan.UDP, Port: port + 1})
		}
		for _, want := range []bool{true, false} {
			if changed, err := r.Apply(r.Own); changed != want || err != nil {
				t.Fatalf("%d ports: changed is %t, want %t: %v", ports, changed, want, err)
			}
		}
	}
}

func TestRedirectKeepsUDPRepliesWithoutSocketLookup(t *testing.T) {
	namespace(t)
	r := testRedirect
	unknownKey := []expr.Any{&expr.Socket{Key: 200, Register: reg}}
	_, err := r.apply([]baseChain{{redirectChain(), []rule{{"", unknownKey}}}}, r.fallbackChains(r.Own))
	if rules := nftList(t); !errors.Is(err, errNoSocketLookup) || !strings.Contains(rules, "dnat to 10.0.1.2") {
		t.Errorf("%v\n%s", err, rules)
	}
}
