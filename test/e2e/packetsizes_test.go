package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/labnet"
)

var sizesRelease = flag.String("sizes.release", "",
	"a released commit for TestPacketSizes and TestPortFilterOutsideTheHosts")

// Large requests, responses and datagrams arrive on every way, whatever the MTU of the machines. The containers are
// older than each MTU.
func TestPacketSizes(t *testing.T) {
	needLab(t)
	t.Parallel()
	for _, encrypt := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypt=", encrypt), func(t *testing.T) {
			s := startSizes(t, *sizesRelease, encrypt)
			for _, mtus := range [][2]int{{9001, 9001}, {1500, 1500}, {1460, 1460}, {1280, 1280}, {1500, 1400}, {1280, 9001}} {
				s.setMTUs(t, mtus)
				t.Run(fmt.Sprintf("MTU %d and %d", mtus[0], mtus[1]), func(t *testing.T) {
					s.expectTCP(t)
					if mtus[0] == mtus[1] {
						s.expectUDP(t, mtus[0])
					}
				})
			}
		})
	}
}

// The upgrade cures the networks and containers of 0.9.
func TestUpgradeCuresLargeRequests(t *testing.T) {
	s := startSizes(t, level8Release, false)
	byName := map[string]string{"name": "200000,tcp,server:8000,4"}
	if failed := s.send(t, s.inClient, "3s", byName); len(failed) == 0 {
		t.Fatal("a large request does not hang before the upgrade")
	}
	before := slices.Concat(s.replicas(t, "client"), s.replicas(t, "server"))
	for _, h := range s.hosts {
		s.upgrade(t, h.Name, level8Release)
	}
	s.awaitWays(t)
	s.expectTCP(t)
	s.expectUDP(t, 1460)
	expectSameContainers(t, before, slices.Concat(s.replicas(t, "client"), s.replicas(t, "server")))
}

// sizes is a cluster with a client on vm1, which is also the entry node, and an echo server on vm2.
type sizes struct {
	*testCluster
	network *labnet.Network
	// inClient and outside run witness in the client's container and on the outside machine.
	inClient, outside func(t *testing.T, args ...string) string
	enterOutside      []string
	ways              []way
}

// way leads to an echo server.
type way struct {
	name string
	host string
	// tcp and udp are ports, or "". If domain is set, tcp is for HTTPS.
	tcp, udp, domain string
	family           string
	fromOutside      bool
	// external ways begin or end outside the cluster, where the first datagrams discover the path's MTU.
	external bool
}

func startSizes(t *testing.T, release string, encrypt bool) *sizes {
	c := ownCluster(t, "sizes", lab.Options{Nodes: 2, Network: cloud})
	s := &sizes{testCluster: c, network: labnet.Of(t, c.Lab)}
	if release != "" {
		for _, h := range c.hosts {
			c.downgrade(t, h.Name, releasedBinary(t, release), release)
		}
	}
	c.typed(t, fmt.Sprint("init --advertise-addr eth0 --dispatcher-heartbeat 20s --encrypt=", encrypt)) // see allowSilence
	token := strings.TrimSpace(c.typed(t, "token -q worker"))
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	c.typed(t, "network create --ipv6 --subnet fd00:1::/64 app")
	const create = "service create --detach --network app --constraint node.hostname=="
	c.typed(t, create+"vm1 --name client", c.witness+":1")
	c.typed(t, create+"vm2 --name server -p 8080:8000 -p 8082:8002/udp --label miniswarm.domain=echo.test:8000",
		c.witness+":1", "echo")
	client := c.waitRunning(t, "client", 1)[0]
	task := taskAddr(t, c, c.waitRunning(t, "server", 1)[0], "app")

	s.enterOutside = s.network.StartOutside(c.witnessBinary(), "echo")
	s.outside = func(t *testing.T, args ...string) string {
		return s.runOutside(t, append([]string{c.witnessBinary()}, args...)...)
	}
	s.inClient = func(t *testing.T, args ...string) string {
		return c.runOn(t, "vm1", append([]string{"docker", "exec", client.id, "/witness"}, args...)...)
	}
	public, public6 := labnet.Public(c.hosts[0])
	for family, addrs := range map[string]struct{ task, entry, public, outside any }{
		"4": {task, c.hosts[0].Addr, public, labnet.Outside},
		"6": {fmt.Sprintf("fd00:1::%x", netip.MustParseAddr(task).As4()[3]), c.hosts[0].Addr6, public6, labnet.Outside6},
	} {
		for _, w := range []way{
			{name: "name", host: "server", tcp: "8000", udp: "8002"},
			{name: "task", host: fmt.Sprint(addrs.task), tcp: "8000", udp: "8002"},
			{name: "port from a task", host: fmt.Sprint(addrs.entry), tcp: "8080", udp: "8082"},
			{name: "port", host: fmt.Sprint(addrs.public), tcp: "8080", udp: "8082", fromOutside: true, external: true},
			{name: "domain", host: fmt.Sprint(addrs.public), tcp: "443", domain: "echo.test", fromOutside: true},
			{name: "outside", host: fmt.Sprint(addrs.outside), tcp: "8000", udp: "8002", external: true},
		} {
			w.name, w.family = w.name+" over IPv"+family, family
			s.ways = append(s.ways, w)
		}
	}
	s.awaitWays(t)
	return s
}

func (s *sizes) runOutside(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), s.enterOutside[0], slices.Concat(s.enterOutside[1:], argv)...).Output()
	if err != nil {
		t.Fatalf("outside: %q: %v", argv, err)
	}
	return string(out)
}

// setMTUs gives vm1 and vm2 these MTUs. Between them, a packet that is too large for its receiver vanishes.
func (s *sizes) setMTUs(t *testing.T, mtus [2]int) {
	for i, h := range s.hosts {
		must(t, s.StopDaemon(t.Context(), h.Name))
		s.network.SetMTU(h.Name, mtus[i])
		s.network.SetPortMTU(h.Name, max(mtus[0], mtus[1]))
	}
	s.forgetMTUs(t)
	for _, h := range s.hosts {
		must(t, s.StartDaemon(t.Context(), h.Name))
	}
	s.awaitWays(t)
}

// forgetMTUs deletes what machines and containers have learned, which would hide a bug for ten minutes.
func (s *sizes) forgetMTUs(t *testing.T) {
	const flush = "ip -4 route flush cache; ip -6 route flush cache"
	s.runOutside(t, "sh", "-ec", flush)
	for _, h := range s.hosts {
		s.runScript(t, h.Name, flush+`
			for id in $(docker ps -q); do nsenter -n -t "$(docker inspect -f {{.State.Pid}} $id)" sh -ec '`+flush+`'; done`)
	}
}

// awaitWays waits until small requests pass everywhere.
func (s *sizes) awaitWays(t *testing.T) {
	s.waitReconnected(t, "vm1", "vm2")
	eventually(t, "small requests pass", stepTimeout, func() error {
		if failed := s.sendOnAll(t, "2s", s.ways, overTCP(1)); len(failed) > 0 {
			return fmt.Errorf("%v", failed)
		}
		return nil
	})
}

// expectTCP needs no ICMP, which many firewalls drop.
func (s *sizes) expectTCP(t *testing.T) {
	s.forgetMTUs(t)
	unblock := s.network.BlockICMP()
	defer unblock()
	expectNoFailedWay(t, "200 kB of TCP", s.sendOnAll(t, "10s", s.ways, overTCP(200_000)))
}

func (s *sizes) expectUDP(t *testing.T, mtu int) {
	var inside, external []way
	for _, w := range s.ways {
		if w.udp != "" && w.external {
			external = append(external, w)
		} else if w.udp != "" {
			inside = append(inside, w)
		}
	}
	for _, size := range []int{1400, 8000} {
		s.forgetMTUs(t)
		failed := s.sendOnAll(t, "10s", inside, overUDP(size))
		// Each direction may lose a datagram at the router, and one at the node.
		for _, limit := range []string{"300ms", "300ms", "1s", "1s"} {
			if len(s.sendOnAll(t, limit, external, overUDP(size))) == 0 {
				break
			}
		}
		maps.Copy(failed, s.sendOnAll(t, "10s", external, overUDP(size)))
		// The manual states this case: the kernel makes IPv6 fragments for the node's MTU, and no router may split them.
		if mtu > labnet.OutsideMTU && size > labnet.OutsideMTU {
			delete(failed, "outside over IPv6")
		}
		expectNoFailedWay(t, fmt.Sprint(size, " bytes of UDP"), failed)
	}
}

func expectNoFailedWay(t *testing.T, what string, failed map[string]string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		t.Errorf("%s by %s: %s", what, name, failed[name])
	}
}

// overTCP and overUDP return functions that describe a transfer to 'witness send'.
func overTCP(size int) func(way) string {
	return func(w way) string {
		return fmt.Sprintf("%d,%s,%s,%s", size, cmp.Or(w.domain, "tcp"), net.JoinHostPort(w.host, w.tcp), w.family)
	}
}

func overUDP(size int) func(way) string {
	return func(w way) string {
		return fmt.Sprintf("%d,udp,%s,%s", size, net.JoinHostPort(w.host, w.udp), w.family)
	}
}

// sendOnAll makes one transfer on each way, and returns the errors by the ways' names.
func (s *sizes) sendOnAll(t *testing.T, limit string, ways []way, target func(way) string) map[string]string {
	t.Helper()
	fromClient, fromOutside := map[string]string{}, map[string]string{}
	for _, w := range ways {
		if w.fromOutside {
			fromOutside[w.name] = target(w)
		} else {
			fromClient[w.name] = target(w)
		}
	}
	failed := s.send(t, s.inClient, limit, fromClient)
	maps.Copy(failed, s.send(t, s.outside, limit, fromOutside))
	return failed
}

func (s *sizes) send(
	t *testing.T, from func(*testing.T, ...string) string, limit string, targets map[string]string,
) (failed map[string]string) {
	t.Helper()
	failed = map[string]string{}
	if len(targets) == 0 {
		return failed
	}
	args := []string{"send", limit}
	// Names come before tasks, whose ICMP errors would teach the client the MTU.
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		args = append(args, targets[name])
	}
	out := from(t, args...)
	for name, target := range targets {
		if result := between(out, target+" ", "\n"); result != "ok" {
			failed[name] = result
		}
	}
	return failed
}
