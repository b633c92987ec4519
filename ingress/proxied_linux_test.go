package ingress

import (
	"maps"
	"net/netip"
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
		h.survey("tcp", at(ct.addr, 8000), ct.host.gateway(ingressSubnet).String(), 1)
	}

	entry.run("iptables", "-w", "-A", "INPUT", "-p", "tcp", "--dport", "443", "-j", "DROP")
	entry.must(func() error {
		blocked, err := entry.mesh.CheckFirewalls(t.Context(), netip.AddrPort{})
		if len(blocked) != 1 || blocked[0].Command != "iptables -I INPUT -p tcp --dport 443 -j ACCEPT" {
			t.Errorf("blocked: %+v", blocked)
		}
		return err
	})

	c.dead[2] = true
	c.apply()
	if !maps.Equal(unreachable, map[string]bool{ct.task.NodeID: true}) {
		t.Errorf("unreachable: %v", unreachable)
	}
}
