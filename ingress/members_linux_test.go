package ingress

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestOverlayTakesPacketsFromMembersOnly(t *testing.T) {
	c := newCluster(t, options{hosts: 2})
	all, h1, h2 := c.replicas(backID, 1, 2), c.hosts[0], c.hosts[1]
	target := at(all[0].back, 8000)
	h2.run("ip", "addr", "add", "192.0.2.77/25", "dev", "eth0") // the kernel now prefers another source
	all[1].reaches(all[0], target)

	strangers := func() string {
		var senders []netip.Addr
		h1.must(func() (err error) { senders, err = h1.mesh.Strangers(); return err })
		return fmt.Sprint(senders)
	}

	// The second host has left, and its devices are still there.
	in := c.input(h1)
	in.Peers = nil
	h1.must(func() error { return h1.mesh.Apply(t.Context(), in) })
	wait.For(t, "the dropped sender is named", func() bool {
		all[1].findsClosed(target)
		return strangers() == "[192.0.2.2]"
	})

	// The machines' own VXLAN network has the same port.
	for i, h := range c.hosts {
		h.run("sh", "-ec", fmt.Sprintf("ip link add own type vxlan id 7 dstport 4789 remote %v; ip link set own up; "+
			"ip addr add 198.51.100.%d/24 dev own", c.hosts[1-i].underlay, h.number))
	}
	server := &container{space: h1.space}
	server.serve(9000)
	h2.reaches(server, "198.51.100.1:9000")

	c.apply()
	all[1].reaches(all[0], target)
	if got := strangers(); got != "[]" {
		t.Errorf("members are named as strangers: %s", got)
	}
}
