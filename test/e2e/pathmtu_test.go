package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/labnet"
)

// Doctor names a path that silently drops large packets, and its hint ends the hang. It reports no hang where nodes
// adapt by themselves.
func TestDoctorFindsThePathMTU(t *testing.T) {
	s := startSizes(t, "", false)
	// On a path that drops large packets, the other node's report may not arrive.
	diagnose := func(reports int) (code int, found []finding) {
		t.Helper()
		eventually(t, "nodes report", stepTimeout, func() error {
			d, err := s.doctor(t, "vm1")
			if err != nil || d.Cluster == nil || len(d.Cluster.Nodes) < reports {
				return fmt.Errorf("%+v, %w", d.findings("cluster"), err)
			}
			code = d.code
			found = slices.DeleteFunc(d.findings("vm1"), func(f finding) bool { return f.Check != "path MTU" })
			return nil
		})
		return code, found
	}
	expectHealthy := func(notes int) {
		t.Helper()
		// Doctor also makes the nodes read their MTUs at once.
		if code, found := diagnose(2); code == 2 || len(found) != notes {
			t.Fatalf("false alarm: exit code %d with %+v", code, found)
		}
		s.expectTCP(t)
	}
	onBoth := func(script string) {
		t.Helper()
		for _, h := range s.hosts {
			s.runScript(t, h.Name, script)
		}
	}
	expectHealthy(0)

	s.runScript(t, "vm2", "ip link set dev eth0 mtu 1440")
	expectHealthy(1)
	s.runScript(t, "vm1", "ip link set dev eth0 mtu 1440")

	// A router that reports its smaller MTU makes the kernel refuse large VXLAN packets.
	s.network.SetPathMTU("vm1", 1420)
	s.network.SetPathMTU("vm2", 1420)
	diagnose(2)
	expectHealthy(0)
	s.forgetMTUs(t)
	onBoth("ip link set dev eth0 mtu 1420")

	byName := func(size int) map[string]string {
		return s.send(t, s.inClient, "3s", map[string]string{"name": fmt.Sprint(size, ",tcp,server:8000,4")})
	}
	for _, path := range []struct {
		match string
		mtu   int
	}{{"udp dport 4789", 1400}, {"", 1333}} {
		s.network.Drop(fmt.Sprintf("%s ip length > %d", path.match, path.mtu))
		if small, large := byName(1), byName(200_000); len(small) > 0 || len(large) == 0 {
			t.Fatalf("%+v: only the large request should hang: small %v, large %v", path, small, large)
		}
		code, found := diagnose(1)
		if code != 2 || len(found) != 1 {
			t.Fatalf("%+v: exit code %d with %+v", path, code, found)
		}
		expectParts(t, found[0].Says, "between vm1 and vm2", fmt.Sprint("MTU ", path.mtu))
		onBoth(strings.Split(found[0].Cure, "'")[1])
		expectHealthy(0)
	}
}

// A firewall outside the machines, as that of Proxmox, passes only the ports that the manual names, and Docker Swarm's
// 7946. Nodes on one segment must not send to other ports.
func TestPortFilterOutsideTheHosts(t *testing.T) {
	for _, network := range []string{lan, cloud} {
		t.Run(network, func(t *testing.T) {
			c := ownCluster(t, "filter", lab.Options{Nodes: 2, Network: network})
			if *sizesRelease != "" {
				c.downgrade(t, "vm1", releasedBinary(t, *sizesRelease), *sizesRelease)
				c.downgrade(t, "vm2", releasedBinary(t, *sizesRelease), *sizesRelease)
			}
			filter := labnet.Of(t, c.Lab)
			filter.Drop("tcp flags syn / syn,ack tcp dport != { 2377, 7946 }")
			filter.Drop("udp dport != { 4789, 7946 }")
			c.createCluster(t)
			c.typed(t, "service create --detach --name web -p 80:8000 --constraint node.hostname==vm2", c.witness+":1")
			c.waitRouted(t, c.waitRunning(t, "web", 1), 80, "vm1")
			if d, err := c.doctor(t, "vm1"); err != nil || d.code != 0 {
				t.Errorf("doctor: %+v, %v", d, err)
			}
			if _, err := ask(t.Context(), c.addr("vm1", 80)); err != nil {
				t.Error(err)
			}
		})
	}
}
