package e2e

import "github.com/miniswarm/miniswarm/internal/testkit/labnet"

const checkEncrypted chaosCheck = "check 10 (no plain text)"

// plainTextMonitor counts unencrypted container traffic in the lab's router, which outlasts every fault of a host.
type plainTextMonitor struct {
	packets func() int
	allowed int
}

// usePublicAddresses prepares a script with the event public. Clients and managers stay on the private network.
func (c *chaos) usePublicAddresses() {
	c.dataPathFlags = []string{"--data-path-addr", "eth1"}
	c.plainText = &plainTextMonitor{packets: labnet.Of(c.t, c.Lab).CountPublic("vxlan", vxlanPackets)}
}

// checkPlainText follows each step. The latest release sends plain text, until doctor passes after its upgrade.
func (c *chaos) checkPlainText() {
	m := c.plainText
	if m == nil {
		return
	}
	n := m.packets()
	wasOld := c.script.events().has("upgrade") && (!c.played.events().has("upgrade") || c.step.events.has("upgrade"))
	if !wasOld && n > m.allowed {
		c.violate(checkEncrypted, "%d VXLAN packets have crossed the public network", n-m.allowed)
	}
	m.allowed = n
}
