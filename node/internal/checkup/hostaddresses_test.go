package checkup

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestHostAddressesAreListed(t *testing.T) {
	var ports []plan.PortKey
	for _, a := range []string{"127.0.0.2", "192.0.2.1", "2001:db8::2"} {
		ports = append(ports, plan.PortKey{Protocol: plan.TCP, Port: 80, Addr: netip.MustParseAddr(a)})
	}
	got := hostAddresses(ports, []netip.Addr{ports[1].Addr})
	if len(got) != 2 || !strings.HasSuffix(got[0].Says, "only: 127.0.0.2:80/tcp, 192.0.2.1:80/tcp") ||
		!strings.HasSuffix(got[1].Says, "the address: [2001:db8::2]:80/tcp") {
		t.Errorf("findings: %+v", got)
	}
}
