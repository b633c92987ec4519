package ingress

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestNodesReachTheReplicasOfDomains(t *testing.T) {
	c := newCluster(t, options{hosts: 2})
	var unreachable map[string]bool
	c.hosts[0].mesh.OnUnreachable(func(ids map[string]bool) { unreachable = ids })
	c.apply()
	ct, entry := c.container(2, backID), c.hosts[0]
	c.adjust = func(in *plan.Input) { in.Proxied = []plan.Proxied{{ServiceID: "s", Backends: []plan.Backend{ct.task}}} }
	c.apply()
	for _, h := range c.hosts {
		h.countResponses("tcp", at(ct.addr, 8000), ct.host.gateway(ingressSubnet).String(), 1)
	}

	entry.run("iptables", "-w", "-A", "INPUT", "-p", "tcp", "--dport", "443", "-j", "DROP")
	entry.must(func() error {
		blocked, err := entry.mesh.CheckFirewalls(t.Context(), netip.AddrPort{})
		if len(blocked) != 1 || blocked[0].Command != "iptables -I INPUT -p tcp --dport 443 -j ACCEPT" {
			t.Errorf("blocked: %+v", blocked)
		}
		return err
	})

	// As when the ingress network overlaps with the machine's own, whose hosts must not get the requests.
	withIngress := c.adjust
	c.adjust = func(in *plan.Input) {
		in.Networks = slices.DeleteFunc(slices.Clone(in.Networks), func(n plan.Network) bool { return n.Ingress })
	}
	c.applyTo(entry)
	if !maps.Equal(unreachable, map[string]bool{entry.name: true, ct.task.NodeID: true}) {
		t.Errorf("unreachable without the ingress network: %v", unreachable)
	}

	c.adjust, c.dead[2] = withIngress, true
	c.apply()
	if !maps.Equal(unreachable, map[string]bool{ct.task.NodeID: true}) {
		t.Errorf("unreachable: %v", unreachable)
	}
}

// The proxy keeps its connections, and cannot repeat a POST.
func TestConnectionsOfTheProxySurviveTheChangeToADirectRoute(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true, run: true})
	c.lan.run("nft", "add table bridge lan; add chain bridge lan f { type filter hook forward priority 0; }; "+
		"add rule bridge lan f ip daddr 10.0.0.0/24 drop") // no probe arrives
	c.apply()
	ct, entry := c.container(2, ingressID), c.hosts[0]
	c.adjust = func(in *plan.Input) { in.Proxied = []plan.Proxied{{ServiceID: "s", Backends: []plan.Backend{ct.task}}} }
	c.apply()
	if way := entry.way(ct); way != plan.VXLANName(ingressID) {
		t.Fatalf("the route begins with %s", way)
	}
	conn, err := entry.dial("tcp", at(ct.addr, 8000))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c.lan.run("nft", "delete table bridge lan")
	c.awaitDirect([]*container{ct})
	if _, _, err := ask(conn); err != nil {
		t.Error(err)
	}
}
