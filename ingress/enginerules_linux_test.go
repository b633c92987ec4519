package ingress

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestLossOfTheEnginesRulesIsFound(t *testing.T) {
	runDir := filepath.Join(t.TempDir(), "run")
	c := newCluster(t, options{hosts: 1, configure: func(_ *host, c *Config) { c.RunDir = runDir }})
	h := c.hosts[0]
	expect := func(when string, want bool) {
		t.Helper()
		h.must(func() error {
			_, err := h.mesh.Verify(t.Context())
			if got := h.mesh.EngineLostRules(t.Context()); got != want {
				t.Errorf("%s: the rules count as lost: %t", when, got)
			}
			return err
		})
	}
	flush := func() { h.run("iptables", "-w", "-t", "nat", "-F", "POSTROUTING") }
	masquerade := func(network string) {
		h.run("iptables", "-w", "-t", "nat", "-A", "POSTROUTING", "!", "-o", plan.BridgeName(network), "-j", "MASQUERADE")
	}
	c.apply()
	flush()
	expect("with an engine that makes no rules", false)
	masquerade(ingressID)
	masquerade(backID)
	expect("with the engine's rules", false)
	flush()
	expect("after a flush", true)
	h.close()
	h.start()
	c.apply()
	expect("after a restart of the daemon", true)
	masquerade(ingressID)
	expect("with saved rules that lack a newer network", true)
	h.run("nft", "add", "table", "ip", "docker-bridges")
	expect("with the table of the nftables backend", false)

	_ = h.do(func() error { return h.mesh.Remove(t.Context()) }) // the fake engine misses its own rules
	if _, err := os.Stat(runDir); err == nil {
		t.Error("the run directory is left")
	}
}
