package ingress

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// cannotReach fails if a TCP connection succeeds. A slow machine can only make it pass.
func (s *space) cannotReach(to string) {
	s.t.Helper()
	s.must(func() error {
		if conn, err := net.DialTimeout("tcp", to, 200*time.Millisecond); err == nil {
			s.t.Errorf("%s has reached %s", s.name, to)
			return conn.Close()
		}
		return nil
	})
}

func TestOnlyPublishedPortsAreReachable(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true})
	all, h := c.replicas(ingressID, 1, 2), c.hosts[0]
	db, stranger := c.container(1, backID), c.container(1, ingressID)
	stranger.run("ip", "link", "set", "eth1", "down")
	(&container{space: h.space}).serve(53)
	outside := c.plug("outside", addr("192.0.2.100"))
	outside.run("ip", "route", "add", "10.0.0.0/8", "via", h.underlay.String())
	// The engine protects nothing, as with gateway mode nat-unprotected. It publishes two ports in host mode.
	h.run("sh", "-ec", "iptables -w -P FORWARD ACCEPT; "+
		"iptables -w -t nat -A PREROUTING -p tcp --dport 81 -j DNAT --to "+at(db.back, 8000)+"; "+
		"iptables -w -t nat -A PREROUTING -p tcp --dport 82 -j DNAT --to "+at(all[0].addr, 8000))

	for _, port := range []int{80, 81, 82} {
		outside.countResponses("tcp", h.at(port), "192.0.2.100", 2)
	}
	all[1].countResponses("tcp", at(db.back, 8000), all[1].back.String(), 1)
	dnsServer := at(h.gateway(backSubnet), 53)
	for _, to := range []string{at(db.back, 8000), at(all[0].addr, 8000), at(all[1].addr, 8000), dnsServer} {
		outside.cannotReach(to)
	}
	stranger.cannotReach(at(db.back, 8000))

	h.run("nft", "delete table ip miniswarm") // nothing else was in the way
	outside.countResponses("tcp", at(db.back, 8000), "192.0.2.100", 1)
	outside.countResponses("tcp", dnsServer, "192.0.2.100", 1)
}

func TestMeshWorksBesideOtherSettings(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true})
	client := c.plug("client", addr("192.0.2.100"))
	c.hosts[1].run("sysctl", "-w", "net.ipv4.ip_forward=0")
	ct, h := c.replicas(backID, 2)[0], c.hosts[1]
	(&container{space: h.space}).serve(53)
	for _, command := range []string{
		// Engines from 28.2 on add this rule on networks that an older engine has made.
		"iptables -w -t raw -A PREROUTING -d " + ct.addr.String() + " ! -i " + plan.BridgeName(ingressID) + " -j DROP",
		"iptables -w -A INPUT -p udp --dport 4789 -j ACCEPT; iptables -w -A INPUT -j REJECT",
		"iptables -w -F FORWARD", // an engine with the nftables backend, beside a firewall that forwards nothing
	} {
		t.Log(command)
		h.run("sh", "-ec", command)
		h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err })
		client.countResponses("tcp", c.hosts[0].at(80), "192.0.2.100", 1)
		for _, network := range []string{"tcp", "udp"} {
			ct.countResponses(network, at(h.gateway(backSubnet), 53), ct.back.String(), 1)
		}
	}
	ct.cannotReach(h.at(53))
	want := len(exceptions(ingressSubnet)) + len(clusterTraffic)
	if rules := h.run("iptables-save"); strings.Count(rules, "miniswarm-managed") != want {
		t.Errorf("not every exception is there once:\n%s", rules)
	}
}

func TestPublishedPort53LeavesDNSServersAlone(t *testing.T) {
	c := newCluster(t, options{hosts: 1})
	ct, h := c.replicas(ingressID, 1)[0], c.hosts[0]
	ours, resolved := at(h.gateway(backSubnet), 53), "127.0.0.53:53"
	(&container{space: h.space}).serveAt(resolved)
	c.ports[0].Published, c.ports[1].Published = 53, 53
	c.apply()
	(&container{space: h.space}).serveAt(ours)
	for _, tc := range []struct {
		from     *space
		to, want string
	}{{ct.space, ours, h.name}, {h.space, resolved, h.name}, {h.space, h.at(53), ct.name}} {
		for _, network := range []string{"tcp", "udp"} {
			if got, _, err := tc.from.get(network, tc.to); got != tc.want {
				t.Errorf("%s %s: %q answered, want %s: %v", network, tc.to, got, tc.want, err)
			}
		}
	}
}
