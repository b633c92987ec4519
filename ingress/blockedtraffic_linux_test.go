package ingress

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// The check finds what a firewall blocks, and its commands make the real traffic pass.
func TestFirewallCheckNamesTheMissingRules(t *testing.T) {
	c := newCluster(t, options{hosts: 2})
	client := c.plug("client", addr("192.0.2.100"))
	ct, h := c.replicas(backID, 2)[0], c.hosts[1]
	(&container{space: h.space}).serve(53)
	(&container{space: h.space}).serve(2377)
	check := func() (blocked []Blocked) {
		h.must(func() (err error) {
			blocked, err = h.mesh.CheckFirewalls(t.Context(), netip.AddrPortFrom(h.underlay, 2377))
			return err
		})
		return blocked
	}
	// VXLAN packets are not tracked, so they are never NEW.
	h.run("sh", "-ec", `iptables -w -P INPUT DROP
		iptables -w -A INPUT -i eth0 -s 192.0.2.1 -p tcp --dport 2377 -j ACCEPT
		iptables -w -A INPUT -p udp --dport 4789 -m conntrack --ctstate NEW -j ACCEPT
		nft 'table inet own {
			chain in { type filter hook input priority 0; iif `+plan.VXLANName(backID)+` accept; udp dport 4789 accept; reject; }
			chain through { type filter hook forward priority 0; policy drop; }
		}'`)
	var got []string
	for _, b := range check() {
		got = append(got, strings.Fields(b.Firewall)[0]+" "+strings.Fields(b.Traffic)[0])
		h.run("sh", "-c", b.Command)
	}
	const want = "[nftables 53/udp nftables 53/tcp nftables connections nftables 2377/tcp iptables 4789/udp]"
	if fmt.Sprint(got) != want {
		t.Errorf("blocked: %v, want %s", got, want)
	}
	if still := check(); len(still) > 0 {
		t.Fatalf("still blocked: %v", still)
	}
	client.countResponses("tcp", c.hosts[0].at(80), "192.0.2.100", 1)
	ct.countResponses("udp", at(h.gateway(backSubnet), 53), ct.back.String(), 1)
	c.hosts[0].countResponses("tcp", h.at(2377), "192.0.2.1", 1)
}

func TestOverlapsWithTheMachinesNetwork(t *testing.T) {
	c := newCluster(t, options{hosts: 1})
	c.apply()
	h := c.hosts[0]
	for _, tc := range []struct {
		command, want string
		refused       bool
	}{
		{"ip route add 0.0.0.0/1 via 192.0.2.9", "", false},
		{"ip route add 10.0.1.128/25 via 192.0.2.9 table 52", "route 10.0.1.128/25 dev eth0", false},
		{"ip route add default via 10.0.1.9 dev eth0 onlink", "gateway 10.0.1.9 dev eth0", true},
	} {
		h.run("sh", "-c", tc.command)
		h.must(func() error {
			all, err := h.mesh.Overlaps()
			got := ""
			for _, e := range all {
				if e.Network == "back" {
					got = e.With.String()
				}
			}
			_, refused := errors.AsType[*OverlapError](CheckNewBridge(BridgeNetwork{Subnet: backSubnet}))
			if got != tc.want || refused != tc.refused {
				t.Errorf("%+v: got %q, refused %v", tc, got, refused)
			}
			return err
		})
	}
}
