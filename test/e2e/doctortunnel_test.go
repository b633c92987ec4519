package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The filter is in front of vm2's firewall, like a provider's. That node runs 0.10, which must answer the probes too.
func TestDoctorTestsTheTunnel(t *testing.T) {
	c := ownCluster(t, "tunnel", lab.Options{Nodes: 2})
	c.downgrade(t, "vm2", releasedBinary(t, latestRelease), latestRelease)
	c.createCluster(t)
	for _, step := range []struct{ drop, says string }{
		{"ip protocol udp", "no response through the overlay network tunnel"},
		{"udp dport 9", "reachable through a VXLAN tunnel"},
		{"udp dport 4789", "no response through the overlay network tunnel"},
	} {
		c.runScript(t, "vm2", "nft 'add table netdev provider; delete table netdev provider; add table netdev provider; "+
			"add chain netdev provider f { type filter hook ingress device eth0 priority 0; }; "+
			"add rule netdev provider f "+step.drop+" drop'")
		eventually(t, "doctor says "+step.says, stepTimeout, func() error {
			d, err := c.doctor(t, "vm1")
			if err != nil {
				return err
			}
			for _, f := range d.findings("vm1") {
				if f.Check == "peers" && strings.Contains(f.Says, step.says) {
					return nil
				}
			}
			return fmt.Errorf("dropping %s: %+v", step.drop, d.findings("vm1"))
		})
	}
}
