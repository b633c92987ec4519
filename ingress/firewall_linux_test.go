package ingress

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func (h *host) hasIptablesRules() bool {
	all := h.run("iptables", "-w", "-S")
	return strings.Contains(all, meshJump) && len(meshChain.rules(all)) == len(meshRules) &&
		strings.Count(all, "-A DOCKER-USER -m connmark") == len(clusterTraffic)
}

// Whenever Docker makes a network, it removes the jump to DOCKER-USER from FORWARD and adds it again. In between no
// first packet of a connection may be lost.
func TestRuleWorksWhileDockerReplacesItsJump(t *testing.T) {
	c := newCluster(t, options{hosts: 1})
	client, h := c.plug("client", addr("192.0.2.100")), c.hosts[0]
	c.apply()
	ct := c.container(1, ingressID)
	c.ports = []plan.PublishedPort{
		{
			ServiceID: "web",
			Name:      "web",
			Protocol:  plan.TCP,
			Published: 80,
			Target:    8000,
			Backends:  []plan.Backend{ct.task},
		},
	}
	c.apply()
	verify := func() {
		t.Helper()
		h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err })
	}
	passes := func() {
		t.Helper()
		even(t, client.countResponses("tcp", h.at(80), "192.0.2.100", 4), []*container{ct}, 4)
	}
	out := func() { t.Helper(); h.run("iptables", "-w", "-D", "FORWARD", "-j", "DOCKER-USER"); passes() }
	in := func() { t.Helper(); h.run("iptables", "-w", "-I", "FORWARD", "-j", "DOCKER-USER"); passes() }

	passes()
	out()
	in()
	out()
	in()
	// When Docker 28 starts, it puts its own chain first. That drops packets to a network of an older engine.
	for _, command := range []string{
		"-N DOCKER-FORWARD", "-A DOCKER-FORWARD -j DROP", "-I FORWARD 2 -j DOCKER-FORWARD",
	} {
		h.run("sh", "-c", "iptables -w "+command)
	}
	verify()
	passes()
	out()
	in()
	h.run("sh", "-c", "iptables -w -I FORWARD -d 198.51.100.0/24 -j DROP") // a rule of another program
	verify()
	rules, err := h.output("iptables", "-w", "-S", "FORWARD")
	if err != nil {
		t.Fatal(err)
	}
	if first := strings.Split(rules, "\n")[1]; !strings.Contains(first, "198.51.100.0/24") ||
		strings.Count(rules, "miniswarm") != 1 {
		t.Errorf("another program's first rule is not first, or the mesh's rule is not there once:\n%s", rules)
	}
	h.must(func() error { return h.mesh.Remove(t.Context()) })
	if rules := h.run("iptables", "-w", "-S"); strings.Contains(strings.ToLower(rules), "miniswarm") {
		t.Errorf("left:\n%s", rules)
	}
}
