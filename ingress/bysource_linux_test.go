package ingress

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// sourcePorts counts the connections of replicasOf, each of which has a port of its own. The kernel would now and then
// choose that of an earlier UDP flow, which keeps its replica.
var sourcePorts atomic.Uint32

// replicasOf returns which replica responds to each of the addresses, which must be those of s. It fails unless that is
// the same one over TCP and UDP and through all targets.
func (s *space) replicasOf(clients []netip.Addr, targets ...string) map[netip.Addr]string {
	s.t.Helper()
	responses := map[netip.Addr]string{}
	for _, client := range clients {
		for _, to := range targets {
			from := netip.AddrPortFrom(client, uint16(10000+sourcePorts.Add(1)%20000))
			for _, local := range []net.Addr{net.TCPAddrFromAddrPort(from), net.UDPAddrFromAddrPort(from)} {
				var conn net.Conn
				s.must(func() (err error) {
					conn, err = (&net.Dialer{LocalAddr: local, Timeout: testTimeout}).Dial(local.Network(), to)
					return err
				})
				server, _, err := ask(conn)
				conn.Close()
				if before := responses[client]; err != nil || before != "" && before != server {
					s.t.Fatalf("%s to %s %s: answered by %q, before by %q: %v", client, local.Network(), to, server, before, err)
				}
				responses[client] = server
			}
		}
	}
	return responses
}

// addClients gives a device 40 more addresses, from first on.
func (s *space) addClients(device, first string, flags ...string) (all []netip.Addr) {
	for a := addr(first); len(all) < 40; a = a.Next() {
		s.run("ip", append([]string{"addr", "add", a.String(), "dev", device}, flags...)...)
		all = append(all, a)
	}
	return all
}

func TestBalanceBySource(t *testing.T) {
	c := newDualCluster(t, 2)
	c.publish6()
	replicas := []*container{c.replica6(1), c.replica6(2), c.replica6(2)}
	for _, ct := range replicas { // a UDP server responds from the address of its default route
		ct.run("ip", "route", "replace", "default", "via", ct.host.gateway(ingressSubnet).String())
	}
	inside := c.container(1, backID)
	bySource, ipv6 := true, true
	c.adjust = func(in *plan.Input) {
		for i := range in.Ports {
			in.Ports[i].BySource = bySource
		}
	}
	publish := func(over []*container) {
		var backends []plan.Backend
		v := plan.Virtual{ServiceID: "web", NetworkID: backID, Addr: virtual, BySource: bySource}
		for i, ct := range over {
			b := ct.task
			b.Replica, b.IPv6 = fmt.Sprint(i+1), ipv6
			backends = append(backends, b)
			b.Addr = ct.back
			v.Backends = append(v.Backends, b)
		}
		c.virtuals = []plan.Virtual{v}
		c.publish6(backends...)
	}
	four, six := c.client.addClients("eth0", "192.0.2.100"), c.client.addClients("eth0", "2001:db8::100", "nodad")
	containers := inside.addClients("eth1", "10.0.1.150")
	ways := map[string]func() map[netip.Addr]string{
		"IPv4":    func() map[netip.Addr]string { return c.client.replicasOf(four, c.hosts[0].at(80), c.hosts[1].at(80)) },
		"IPv6":    func() map[netip.Addr]string { return c.client.replicasOf(six, "[2001:db8::1]:80", "[2001:db8::2]:80") },
		"virtual": func() map[netip.Addr]string { return inside.replicasOf(containers, at(virtual, 8000)) },
	}
	replicaByClient := func(want int) map[netip.Addr]string {
		t.Helper()
		all := map[netip.Addr]string{}
		for way, ask := range ways {
			responses, used := ask(), map[string]bool{}
			for _, server := range responses {
				used[server] = true
			}
			if len(used) != want {
				t.Errorf("%s: answered by %v, want %d replicas", way, used, want)
			}
			maps.Copy(all, responses)
		}
		return all
	}

	publish(replicas)
	before := replicaByClient(3)
	publish(replicas[:2])
	for client, now := range replicaByClient(2) {
		if was := before[client]; was != now && was != replicas[2].name {
			t.Errorf("%s has moved from %s to %s", client, was, now)
		}
	}
	for _, h := range c.hosts {
		h.must(func() error {
			if repaired, err := h.mesh.Verify(t.Context()); err != nil || repaired {
				return fmt.Errorf("the kernel's table is read back as another one: %v", err)
			}
			return nil
		})
	}

	// Replicas without IPv6 get such clients through the proxy.
	ipv6 = false
	publish(replicas)
	replicaByClient(3)

	bySource = false
	publish(replicas)
	if got := c.client.countResponses("tcp", c.hosts[0].at(80), "192.0.2.99", 9); len(got) != 3 {
		t.Errorf("in turn again, one client is answered by %v", got)
	}
}
