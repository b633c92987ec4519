package ingress

import (
	"fmt"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// publishOn applies port 80 of both protocols on each of the host addresses.
func (c dualCluster) publishOn(backend plan.Backend, addrs ...string) {
	c.t.Helper()
	c.ports = nil
	for _, a := range addrs {
		for _, p := range []plan.Protocol{plan.TCP, plan.UDP} {
			c.ports = append(c.ports, plan.PublishedPort{
				ServiceID: "db", Protocol: p, Published: 80, Target: 8000, Addr: addr(a),
				Backends: []plan.Backend{backend},
			})
		}
	}
	c.adjust = func(in *plan.Input) { in.Networks[0].Subnet6 = netip.MustParsePrefix("fd00::/64") }
	c.apply()
}

// reaches fails unless the container responds over TCP and UDP.
func (s *space) reaches(ct *container, to string) {
	s.t.Helper()
	for _, network := range []string{"tcp", "udp"} {
		if got, _, err := s.get(network, to); got != ct.name {
			s.t.Errorf("from %s to %s %s: %q answered, want %s: %v", s.name, network, to, got, ct.name, err)
		}
	}
}

// findsClosed fails if anything responds over TCP or UDP. A slow machine can only make it pass.
func (s *space) findsClosed(all ...string) {
	s.t.Helper()
	for _, to := range all {
		s.cannotReach(to)
		conn, err := s.dial("udp", to)
		if err != nil {
			continue
		}
		conn.SetDeadline(time.Now().Add(200 * time.Millisecond))
		io.WriteString(conn, "hello")
		if _, err := conn.Read(make([]byte, 100)); err == nil {
			s.t.Errorf("%s has reached udp %s", s.name, to)
		}
		conn.Close()
	}
}

func TestPortIsOpenOnItsHostAddressOnly(t *testing.T) {
	c := newDualCluster(t, 2)
	c.publish6()
	db, only4, h1, h2 := c.replica6(2), c.container(2, ingressID), c.hosts[0], c.hosts[1]
	db.run("ip", "route", "replace", "default", "via", h2.gateway(ingressSubnet).String()) // for replies over UDP
	c.publish6(db.task)
	c.client.reaches(db, h1.at(80))

	c.publishOn(db.task, "127.0.0.1")
	for _, h := range c.hosts {
		h.reaches(db, "127.0.0.1:80")
		h.findsClosed(h.at(80), "127.0.0.2:80", "[::1]:80")
	}
	c.client.findsClosed(h1.at(80), "[2001:db8::1]:80")
	only4.findsClosed(at(h2.gateway(backSubnet), 80), at(h2.gateway(ingressSubnet), 80))
	c.client.run("sh", "-ec", "ip addr del 127.0.0.1/8 dev lo; sysctl -qw net.ipv4.conf.eth0.route_localnet=1; "+
		"ip route add 127.0.0.1 via "+h1.underlay.String())
	h1.run("sysctl", "-w", "net.ipv4.conf.eth0.route_localnet=1")
	c.client.findsClosed("127.0.0.1:80")

	c.publishOn(db.task, "192.0.2.1", "::1", "2001:db8::2")
	c.client.reaches(db, h1.at(80))
	c.client.countResponses("tcp", "[2001:db8::2]:80", client6, 1)
	h1.reaches(db, "[::1]:80")
	c.client.findsClosed(h2.at(80), "[2001:db8::1]:80")
	h1.findsClosed("127.0.0.1:80")
	h1.run("nft", "add", "table", "ip", "other") // the tables must be read again
	h1.must(func() error {
		if repaired, err := h1.mesh.Verify(t.Context()); repaired || err != nil {
			return fmt.Errorf("repaired %t: %v", repaired, err)
		}
		return nil
	})

	c.publishOn(only4.task, "2001:db8::1") // through the proxy
	c.client.reaches(only4, "[2001:db8::1]:80")
	c.client.findsClosed(h1.at(80), "[2001:db8::2]:80")

	c.publishOn(db.task, "0.0.0.0")
	c.client.reaches(db, h2.at(80))
	c.client.findsClosed("[2001:db8::2]:80")
}

func TestPortLeavesOtherHostAddressesFree(t *testing.T) {
	c := newDualCluster(t, 1)
	c.apply()
	db, h := c.container(1, ingressID), c.hosts[0]
	other := &container{space: h.space}
	other.serveAt(h.at(80))
	c.publishOn(db.task, "127.0.0.1")
	c.client.reaches(other, h.at(80))
	h.reaches(db, "127.0.0.1:80")
}

func TestContainersAreIsolatedOnIngress(t *testing.T) {
	for _, filter := range []bool{false, true} {
		t.Run(fmt.Sprint("bridge filter ", filter), func(t *testing.T) {
			c := newCluster(t, options{hosts: 1, bridgeFilter: filter})
			web, h := c.replicas(ingressID, 1)[0], c.hosts[0]
			friend, other := c.container(1, ingressID), c.container(1, ingressID)
			in := c.input(h)
			in.Exempt = []plan.Loop{{Src: friend.addr, Dst: web.addr}, {Src: web.addr, Dst: friend.addr}}
			h.must(func() error { return h.mesh.Apply(t.Context(), in) })
			isIsolated := func() {
				t.Helper()
				other.reaches(web, h.at(80))
				other.reaches(web, at(web.back, 8000))
				other.findsClosed(at(web.addr, 8000))
				other.findsClosed(at(friend.addr, 8000)) // it is no backend, like a replica that is starting
				friend.reaches(web, at(web.addr, 8000))
			}
			isIsolated()

			h.run("nft", "flush set bridge miniswarm exempt-bridged")
			h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err })
			isIsolated()

			other.run("ip", "route", "add", web.addr.String(), "via", h.gateway(ingressSubnet).String())
			other.findsClosed(at(web.addr, 8000))
		})
	}
}
