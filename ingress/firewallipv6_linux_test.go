package ingress

import (
	"fmt"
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
	c.hosts[0].countResponses("tcp", "[::1]:80", "fd00::1", 1)
	c.hosts[1].countResponses("tcp", "[::1]:80", "fd00::2", 1)
}

func TestIPv6PolicySkipsEngineWithNftablesBackend(t *testing.T) {
	c := newDualCluster(t, 1)
	c.publish6()
	h := c.hosts[0]
	// Both have a route through the host. Only the first device is one of the engine's.
	for i, device := range []string{"br-engine", "br-lan"} {
		ct := &container{space: newSpace(t, device)}
		cable(h.space, device, ct.space, "eth0")
		h.run("ip", "addr", "add", fmt.Sprintf("fd0%d::1/64", i+1), "dev", device, "nodad")
		ct.run("sh", "-ec",
			fmt.Sprintf("ip addr add fd0%d::2/64 dev eth0 nodad; ip route add default via fd0%[1]d::1", i+1))
		ct.serveOn("6", ":8000")
	}
	c.client.run("ip", "route", "add", "fd00::/8", "via", "2001:db8::1")
	h.run("nft", "add table ip6 docker-bridges; add chain ip6 docker-bridges filter-forward-in__br-engine")
	h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err })
	c.client.countResponses("tcp", "[fd01::2]:8000", client6, 1)
	c.client.cannotReach("[fd02::2]:8000")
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
