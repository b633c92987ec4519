package ingress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/internal/proxy"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// dualCluster is a cluster whose LAN and ingress network have IPv6. Host n is 2001:db8::n.
type dualCluster struct {
	*cluster
	client *space
}

const client6 = "2001:db8::99"

func newDualCluster(t testing.TB, hosts int) dualCluster {
	c := dualCluster{cluster: newCluster(t, options{hosts: hosts, bridgeFilter: true})}
	c.client = c.plug("client", addr("192.0.2.99"))
	c.client.run("ip", "addr", "add", client6+"/64", "dev", "eth0", "nodad")
	for _, h := range c.hosts {
		h.run("ip", "addr", "add", fmt.Sprintf("2001:db8::%d/64", h.number), "dev", "eth0", "nodad")
		h.run("ip", "addr", "add", fmt.Sprintf("fe80::%d/64", h.number), "dev", "eth0", "nodad")
		h.mesh.ipv6.dial = func(ctx context.Context, network string, from netip.Addr, to netip.AddrPort) (
			conn net.Conn, err error,
		) {
			h.background(func(context.Context) error { conn, err = proxy.DialFrom(ctx, network, from, to); return nil })()
			return conn, err
		}
	}
	return c
}

// publish6 applies port 80 of both protocols with these backends.
func (c dualCluster) publish6(backends ...plan.Backend) {
	c.t.Helper()
	c.ports = nil
	for _, p := range []plan.Protocol{plan.TCP, plan.UDP} {
		c.ports = append(c.ports,
			plan.PublishedPort{ServiceID: "web", Protocol: p, Published: 80, Target: 8000, Backends: backends})
	}
	for _, h := range c.hosts {
		in := c.input(h)
		in.Networks[0].Subnet6 = netip.MustParsePrefix("fd00::/64")
		h.must(func() error { return h.mesh.Apply(c.t.Context(), in) })
	}
}

// replica6 starts a replica that also listens on IPv6.
func (c dualCluster) replica6(host int) *container {
	ct := c.container(host, backID)
	ct.serveOn("6", ":8000")
	ports := []plan.PortKey{{Protocol: plan.TCP, Port: 8000}, {Protocol: plan.UDP, Port: 8000}}
	for range 2 {
		ct.must(func() error { return ct.host.mesh.IPv6().Attach(unix.Gettid(), ct.addr, ports) })
	}
	ct.task.IPv6 = true
	return ct
}

func TestIPv6KeepsClientAddress(t *testing.T) {
	c := newDualCluster(t, 2)
	c.publish6()
	a, b, only4 := c.replica6(1), c.replica6(2), c.container(2, ingressID)
	c.publish6(a.task, b.task, only4.task)
	h := c.hosts[0]
	both := func(from *space, network, to, seen string) {
		t.Helper()
		// A repeated first packet takes another slot, so the shares need not be equal.
		if got := from.countResponses(network, to, seen, 8); len(got) != 2 || got[only4.name] > 0 {
			t.Errorf("from %s to %s %s: answers %v, want those of %s and %s", from.name, network, to, got, a.name, b.name)
		}
	}
	for _, network := range []string{"tcp", "udp"} {
		for _, to := range []string{"[2001:db8::1]:80", "[2001:db8::2]:80"} {
			both(c.client, network, to, client6)
			both(h.space, network, to, "2001:db8::1")
		}
	}
	both(h.space, "tcp", "[::1]:80", "fd00::1")
	if _, err := a.dial("tcp", "[2001:db8::99]:80"); !errors.Is(err, syscall.ENETUNREACH) {
		t.Errorf("a replica's own IPv6 connection: %v, want no route, as without the address", err)
	}
	verify := func(want bool) {
		t.Helper()
		h.must(func() error {
			if repaired, err := h.mesh.Verify(t.Context()); err != nil || repaired != want || !h.mesh.ipv6.known {
				return fmt.Errorf("repaired %t (%v), want %t", repaired, err, want)
			}
			return nil
		})
	}
	h.run("nft", "add", "table", "ip", "other")            // the tables must be read again
	rules := h.run("nft", "-as", "list", "ruleset", "ip6") // with the kernel's numbers of the rules
	verify(false)
	if now := h.run("nft", "-as", "list", "ruleset", "ip6"); now != rules {
		t.Errorf("Verify has rewritten rules:\n%s\nbefore:\n%s", now, rules)
	}
	h.run("sh", "-ec", "nft delete table ip6 miniswarm; ip -6 route flush proto 109; ip6tables -w -F")
	verify(true)
	both(c.client, "tcp", "[2001:db8::1]:80", client6)

	c.publish6(b.task)
	h.must(func() error {
		if disturbed, err := h.mesh.table.Disturbed(); disturbed || err != nil {
			return fmt.Errorf("the change for IPv6 counts as that of another program (%v)", err)
		}
		return nil
	})
	conn, err := c.client.dial("tcp", "[2001:db8::1]:80")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	b.task.Draining = true
	c.publish6(a.task, b.task)
	if server, _, err := ask(conn); server != b.name {
		t.Errorf("connection to a draining replica: %q, %v", server, err)
	}
	if got := c.client.countResponses("tcp", "[2001:db8::1]:80", client6, 4); got[a.name] != 4 {
		t.Errorf("new connections while %s drains: %v", b.name, got)
	}
	c.publish6(a.task)
	if err := listenOnly(conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("connection to a removed replica: %v, want a reset", err)
	}
	h.close()
	h.countResponses("tcp", "[::1]:80", "fd00::1", 1)
	c.client.countResponses("tcp", "[2001:db8::1]:80", client6, 1)
}

// Host 1 has a firewall like ufw's. On host 2, only the LAN's device has IPv6.
func TestIPv6ProxiesToIPv4Replicas(t *testing.T) {
	c := newDualCluster(t, 2)
	h := c.hosts[0]
	h.run("sh", "-ec", "for r in '-p 58' '-i lo'; do ip6tables -w -A INPUT $r -j ACCEPT; done; ip6tables -w -P INPUT DROP")
	h.run("ip", "addr", "add", "2001:db8::11/64", "dev", "eth0", "nodad")
	c.hosts[1].run("sysctl", "-w", "net.ipv6.conf.default.disable_ipv6=1")
	c.publish6()
	if _, err := c.client.dial("tcp", "[2001:db8::2]:80"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port without replicas: %v, want a refusal", err)
	}
	ct := c.container(2, ingressID)
	if v := ct.host.mesh.IPv6(); !v.Off() {
		t.Error("a host with disabled IPv6 offers its replicas")
	}
	c.publish6(ct.task)
	for _, network := range []string{"tcp", "udp"} {
		c.client.countResponses(network, "[2001:db8::1]:80", "192.0.2.1", 2)
		c.client.countResponses(network, "[2001:db8::11]:80", "192.0.2.1", 2)
		c.client.countResponses(network, "[2001:db8::2]:80", "192.0.2.2", 2)
	}
	h.countResponses("udp", "[::1]:80", "192.0.2.1", 1)
	if _, err := h.dial("tcp", "[::1]:80"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("::1: %v, want a refusal, after which clients of localhost try 127.0.0.1", err)
	}
	conn, err := c.client.dial("tcp", "[2001:db8::1]:80")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "no line end")
	conn.(*net.TCPConn).CloseWrite()
	if response, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(response), ct.name) {
		t.Errorf("answer after the client's end: %q, %v", response, err)
	}
}

// advertise sends a router advertisement on eth0.
func advertise() error {
	link, err := net.InterfaceByName("eth0")
	if err != nil {
		return err
	}
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const lifetime = 6
	return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255),
		unix.Sendto(fd, []byte{134, lifetime: 10, 15: 0}, 0,
			&unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(link.Index)}))
}

func TestIPv6ForwardingIsForContainersOnly(t *testing.T) {
	c := newDualCluster(t, 1)
	h := c.hosts[0]
	c.client.run("ip", "addr", "add", "fe80::99/64", "dev", "eth0", "nodad")
	// A machine that responds as a host would be removed from the routers.
	c.client.run("sysctl", "-w", "net.ipv6.conf.all.forwarding=1")
	hasDefault := func() bool { return h.run("ip", "-6", "route", "show", "default") != "" }
	wait.Until(t, func() error {
		if hasDefault() {
			return nil
		}
		return errors.Join(errors.New("no default route"), c.client.do(advertise))
	})
	settings := func() string {
		return h.run("sh", "-ec", "cd /proc/sys/net/ipv6/conf; cat all/forwarding eth0/accept_ra; "+
			"ip6tables -w -S; ip -6 rule; nft list tables ip6")
	}
	before := settings()
	c.publish6()
	if now := settings(); !hasDefault() || !strings.Contains(now, "-P FORWARD DROP") {
		t.Errorf("default route: %t; settings:\n%s", hasDefault(), now)
	}
	c.publish6(c.replica6(1).task)
	c.client.countResponses("tcp", "[2001:db8::1]:80", client6, 1)
	c.client.run("ip", "route", "add", "fd00::/8", "via", "2001:db8::1")
	for _, to := range []string{"[fd00::65]:8000", "[" + plan.Loopback6.String() + "]:80"} {
		c.client.must(func() error {
			if conn, err := net.DialTimeout("tcp", to, 200*time.Millisecond); err == nil {
				conn.Close()
				return fmt.Errorf("%s is reachable from outside", to)
			}
			return nil
		})
	}
	h.close()
	h.start()
	h.must(func() error { return h.mesh.Remove(t.Context()) })
	if now := settings(); now != before || !hasDefault() {
		t.Errorf("default route: %t; settings after Remove:\n%s\nwant:\n%s", hasDefault(), now, before)
	}
}
