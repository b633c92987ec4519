package ingress

import (
	"net/netip"
	"testing"
)

// With IPV6=no, ufw drops all IPv6 packets but those of the loopback device. Clients of localhost still try ::1 first.
func TestIPv6LocalhostBehindClosedFirewall(t *testing.T) {
	c := newDualCluster(t, 2)
	for _, h := range c.hosts {
		h.run("sh", "-ec", "for c in INPUT FORWARD OUTPUT; do ip6tables -w -P $c DROP; done; "+
			"ip6tables -w -A INPUT -i lo -j ACCEPT; ip6tables -w -A OUTPUT -o lo -j ACCEPT")
	}
	c.publish6()
	c.publish6(c.replica6(1).task)
	c.hosts[0].survey("tcp", "[::1]:80", "fd00::1", 1)
	c.hosts[1].survey("tcp", "[::1]:80", "fd00::2", 1)
}

func TestIPv6IsOffWithSmallMTU(t *testing.T) {
	c := newDualCluster(t, 1)
	h := c.hosts[0]
	in := c.input(h)
	in.Networks[0].Subnet6, in.Networks[0].MTU = netip.MustParsePrefix("fd00::/64"), 1230
	h.must(func() error { return h.mesh.Apply(t.Context(), in) })
	if v := h.mesh.IPv6(); !v.Off() || !v.known {
		t.Errorf("off: %t, applied without an error: %t; want both", v.Off(), v.known)
	}
}
