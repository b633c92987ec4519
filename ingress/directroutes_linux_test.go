package ingress

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// The daemon finds what 0.9 has left on a node whose peer has a direct route to it.
func TestUpgradeEndsDirectRoutes(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true})
	c.replicas(ingressID, 2)
	h := c.hosts[1]
	h.close()
	const localnet, directMark = "net/ipv4/conf/eth0/route_localnet", plan.MarkServing | 0x400001
	const filter = "net/ipv4/conf/eth0/rp_filter"
	h.run("sysctl", "-qw", localnet+"=1", filter+"=2")
	h.run("nft", fmt.Sprintf(`add element ip miniswarm peers { "eth0" . 02:00:00:00:00:01 : %#x }`, directMark))
	original := fmt.Appendf(nil, `{%q: "0", %q: "1"}`, localnet, filter)
	if err := os.WriteFile(filepath.Join(h.stateDir, "sysctl-before.json"), original, 0o600); err != nil {
		t.Fatal(err)
	}

	h.start()
	c.applyTo(h)
	if on := h.run("sysctl", "-n", localnet); on != "0\n" {
		t.Errorf("route_localnet is %q, so other machines can reach 127.0.0.1", on)
	}
	if mode := h.run("sysctl", "-n", filter); mode != "2\n" {
		t.Errorf("rp_filter is %q, which drops the replies that the peer still sends without VXLAN", mode)
	}
	route := h.run("ip", "route", "get", "192.0.2.100", "from", "10.0.0.101", "iif", plan.BridgeName(ingressID),
		"mark", fmt.Sprint(directMark))
	if !strings.Contains(route, plan.VXLANName(ingressID)) {
		t.Errorf("replies of an open connection do not return through their entry node: %s", route)
	}
}
