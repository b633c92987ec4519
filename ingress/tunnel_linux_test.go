package ingress

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// knownText is what ask sends.
const knownText = "hello\n"

// The run without encryption shows that the captures would notice a leak.
func TestOnTheWire(t *testing.T) {
	for name, encrypted := range map[string][]string{"plain": nil, "encrypted": {backID}} {
		t.Run(name, func(t *testing.T) {
			c := newTunnelCluster(t, options{hosts: 2}, encrypted...)
			plain := encrypted == nil
			stranger := c.plug("stranger", addr("192.0.2.100"))
			all := c.replicas(backID, 1, 2)
			onWire, inContainer := c.lan.capture(), all[1].capture()
			check := func(when string, open bool) {
				t.Helper()
				// This is a VXLAN packet for the network's id 4097, with a broadcast frame.
				const foreign = "\x08\x00\x00\x00\x00\x10\x01\x00\xff\xff\xff\xff\xff\xff\x02\x00\x00\x00\x00\x01\x88\xb5"
				leaked, entered, rounds := false, false, 0
				wait.For(t, "plain text "+when, func() bool {
					for _, ct := range all {
						ct.sendUDP("10.0.1.255:9", knownText)
					}
					all[0].sendUDP(at(all[1].back, 9), knownText)
					stranger.sendUDP(c.hosts[1].at(4789), foreign+"from a stranger")
					stranger.sendUDP(c.hosts[1].at(4790), foreign+"from a stranger")
					leaked, entered = onWire(knownText) || leaked, inContainer("from a stranger") || entered
					rounds++
					return leaked && entered == open && rounds >= 3 || !plain && rounds == 3
				})
				if !plain && (leaked || entered) {
					t.Errorf("%s: text on the wire: %v, foreign packet in the container: %v", when, leaked, entered)
				}
			}
			works := func() {
				t.Helper()
				if !plain {
					c.awaitTunnels()
				}
				all[0].run("ip", "neigh", "flush", "all")
				all[0].countResponses("tcp", at(all[1].back, 8000), all[0].back.String(), 2)
			}
			check("without keys", false)
			works()
			check("in use", false)
			key := c.hosts[1].mesh.Stats().Tunnel.Announce.Key
			rules := map[*host]string{}
			for _, h := range c.hosts {
				h.close()
				rules[h] = h.run("sh", "-c", "iptables-save 2>/dev/null")
				h.run("nft", "flush", "ruleset")
			}
			check("without daemons and firewall rules", true)
			for _, h := range c.hosts {
				h.run("sh", "-c", `echo "$0" | iptables-restore`, rules[h])
				h.start()
			}
			c.apply()
			works()
			if now := c.hosts[1].mesh.Stats().Tunnel.Announce.Key; now != key || (key == "") != plain {
				t.Errorf("the key was %q, and is %q after a restart", key, now)
			}
			for _, h := range c.hosts {
				h.must(func() error { return h.mesh.Remove(t.Context()) })
				files, _ := os.ReadDir(h.stateDir)
				if left := h.run("ip", "link", "show", "type", "vxlan"); len(files) > 0 || left != "" {
					t.Errorf("left on %s: %v %s", h.name, files, left)
				}
			}
		})
	}
}

// A daemon remembers the endpoints that worked. That does not show that they still do.
func TestARestartedNodeReportsOnlyTunnelsThatAnswer(t *testing.T) {
	c := newTunnelCluster(t, options{hosts: 2}, backID)
	c.awaitTunnels()
	first, second := c.hosts[0], c.hosts[1]
	first.close()
	second.close()
	first.start()
	c.applyTo(first)
	if p, ok := first.mesh.Stats().Tunnel.Peers[second.name]; !ok || p.Answers {
		t.Errorf("the tunnel to a stopped node: listed %v, %+v", ok, p)
	}
	second.start()
	c.apply()
	c.awaitTunnels()
}

func TestKeysChangeUnderLoad(t *testing.T) {
	c := newTunnelCluster(t, options{hosts: 3}, ingressID, backID)
	all := c.replicas(ingressID, 1, 2, 3)
	c.awaitTunnels()
	onWire := c.lan.capture()
	var stops []func()
	for i, ct := range all {
		open, err := ct.dial("tcp", at(all[(i+1)%3].back, 8000))
		if err != nil {
			t.Fatal(err)
		}
		defer open.Close()
		stop := ct.host.background(func(ctx context.Context) error {
			requests, slowest := 0, time.Duration(0)
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				began := time.Now()
				if _, _, err := ask(open); err != nil {
					return err
				}
				if _, _, err := ct.host.get("tcp", "127.0.0.1:80"); err != nil {
					return err
				}
				requests, slowest = requests+2, max(slowest, time.Since(began))
			}
			t.Logf("%s: %d requests, the slowest took %v", ct.host.name, requests, slowest)
			return nil
		})
		defer stop()
		stops = append(stops, stop)
	}
	for _, generation := range variants[uint32](1, 2, 3) {
		old := map[string]bool{}
		for _, w := range c.announced {
			old[w.Key] = true
		}
		c.rotation = fmt.Sprint(generation)
		c.spreadUntil("new keys", func(_ *host, s TunnelStatus) bool { return !old[s.Announce.Key] })
	}
	for i, ct := range all {
		stops[i]()
		even(t, ct.host.countResponses("tcp", "127.0.0.1:80", "192.0.0.8", 3), all, 1)
	}
	if onWire(knownText) {
		t.Error("the text was on the wire")
	}
}

// The removed host keeps its key, its peers and its open connections.
func TestRemovedNodeReadsNothing(t *testing.T) {
	c := newTunnelCluster(t, options{hosts: 3}, ingressID, backID)
	stays := c.replicas(ingressID, 1)[0]
	witness, gone := c.container(2, backID), c.container(3, backID)
	c.awaitTunnels()
	stays.countResponses("tcp", at(gone.back, 8000), stays.back.String(), 1)
	var server net.PacketConn
	stays.must(func() (err error) {
		server, err = net.ListenPacket("udp4", ":9000")
		return err
	})
	defer server.Close()
	c.ports = append(c.ports[:0:0], c.ports[1])
	c.ports[0].Target = 9000
	c.apply()
	gone.host.sendUDP("127.0.0.1:80", "subscribe")
	server.SetDeadline(time.Now().Add(testTimeout))
	_, subscriber, err := server.ReadFrom(make([]byte, 100))
	if err != nil {
		t.Fatal(err)
	}
	onRemoved, atWitness, atStays := gone.host.capture(), witness.capture(), stays.capture()
	server.WriteTo([]byte("before"), subscriber)
	wait.For(t, "a reply before the removal", func() bool { return onRemoved("before") })

	c.removed = "h3"
	c.apply()
	server.WriteTo([]byte("secret"), subscriber)
	stays.sendUDP(at(gone.back, 9), "secret")
	stays.sendUDP("10.0.1.255:9", "secret")
	gone.sendUDP(at(stays.back, 9), "intrusion")
	wait.For(t, "the broadcast", func() bool { return atWitness("secret") })
	stays.countResponses("tcp", at(witness.back, 8000), stays.back.String(), 10)
	if read, wrote := onRemoved("secret"), atStays("intrusion"); read || wrote {
		t.Errorf("the removed host has read: %v, has written: %v", read, wrote)
	}

	// Without rules, nothing marks a reply for the tunnel.
	stays.host.run("ip", "route", "add", "default", "via", gone.host.underlay.String())
	stays.host.close()
	stays.host.run("nft", "flush", "ruleset")
	server.WriteTo([]byte("secret"), subscriber)
	onWire := c.lan.capture()
	wait.For(t, "a later packet", func() bool {
		stays.sendUDP(gone.host.at(9), "the end")
		return onWire("the end")
	})
	if onRemoved("secret") {
		t.Error("a reply has left in plain text after the rules were flushed")
	}
}

// The path drops large packets and tells nobody.
func TestTunnelFindsTheMTU(t *testing.T) {
	c := newTunnelCluster(t, options{hosts: 2}, ingressID, backID)
	client := c.plug("client", addr("192.0.2.100"))
	client.run("iptables", "-w", "-A", "INPUT", "-p", "icmp", "-j", "DROP")
	for _, h := range c.hosts {
		h.run("ip", "link", "set", "eth0", "gso_max_segs", "1")
		h.run("nft", "table ip narrow { chain in { type filter hook input priority 0; "+
			"udp dport 4790 meta length > 1400 drop; }; }")
	}
	all := c.replicas(backID, 1, 2)
	c.publishHTTP(all[1])
	c.virtual(all[1])
	c.spreadUntil("the MTU", func(h *host, s TunnelStatus) bool {
		return s.Peers[c.hosts[2-h.number].name].MTU == (1400-60)/16*16-50
	})
	client.transfer(c.hosts[0].at(8080))
	all[0].transfer(at(all[1].back, 8080))
	all[0].transfer(at(c.virtuals[0].Addr, 8080))
}

// Hosts 3 and 4 are behind routers. Routers that choose random ports keep them apart, so the manager relays.
func TestBehindAddressTranslation(t *testing.T) {
	for masquerade, relay := range map[string]string{"masquerade": "", "masquerade fully-random": "h1"} {
		t.Run(masquerade, func(t *testing.T) {
			c := newTunnelCluster(t, options{hosts: 4})
			client := c.plug("client", addr("192.0.2.100"))
			c.behindRouter(c.hosts[2], masquerade)
			c.behindRouter(c.hosts[3], masquerade)
			c.spreadUntil("the ways", func(h *host, s TunnelStatus) bool {
				for id, p := range s.Peers {
					want := ""
					if c.public[id].IsValid() && c.public[h.name].IsValid() {
						want = relay
					}
					if !p.Answers || p.Relay != want {
						return false
					}
				}
				return len(s.Peers) == 3
			})
			all := c.replicas(ingressID, 1, 2, 3, 4)
			even(t, client.countResponses("tcp", c.hosts[1].at(80), "192.0.2.100", 4), all, 1)
			even(t, c.hosts[2].countResponses("tcp", "127.0.0.1:80", "192.0.0.8", 4), all, 1)
			for i, from := range all {
				for _, to := range all[:i] {
					from.countResponses("tcp", at(to.back, 8000), from.back.String(), 1)
				}
			}
			c.publishHTTP(all[3])
			client.transfer(c.hosts[0].at(8080))
			all[2].transfer(at(all[3].back, 8080))
			if s := c.hosts[0].mesh.Stats(); s.Peers[WayWireGuard] != 2 || s.Networks != 2 {
				t.Errorf("only the hosts behind routers need WireGuard: %+v", s)
			}
			if ports := c.hosts[0].run("bridge", "-d", "link"); strings.Count(ports, "isolated on") != 2 {
				t.Errorf("broadcasts can circle:\n%s", ports)
			}
		})
	}
}

func TestNodesWithOnlyIPv6(t *testing.T) {
	for name, encrypted := range map[string][]string{"plain": nil, "encrypted": {ingressID, backID}} {
		t.Run(name, func(t *testing.T) {
			c := newTunnelCluster(t, options{hosts: 2}, encrypted...)
			c.useIPv6()
			for _, h := range c.hosts {
				h.run("sh", "-ec", "ip -4 addr flush dev eth0; sysctl -qw net.ipv4.conf.all.rp_filter=2")
			}
			all := c.replicas(ingressID, 1, 2)
			if encrypted != nil {
				c.awaitTunnels()
			}
			even(t, c.hosts[0].countResponses("tcp", "127.0.0.1:80", "192.0.0.8", 2), all, 1)
			c.publishHTTP(all[1])
			all[0].transfer(at(all[1].back, 8080))
		})
	}
}

// The manager has both IP versions, and relays between a host with only IPv4 and one with only IPv6.
func TestNodesWithDifferentIPVersions(t *testing.T) {
	c := newTunnelCluster(t, options{hosts: 3})
	c.useIPv6()
	c.hosts[0].underlay, c.hosts[1].underlay = addr("192.0.2.1"), addr("192.0.2.2")
	c.hosts[1].run("ip", "-6", "addr", "flush", "dev", "eth0")
	c.hosts[2].run("ip", "-4", "addr", "flush", "dev", "eth0")
	all := c.replicas(ingressID, 1, 2, 3)
	c.awaitTunnels()
	even(t, c.hosts[1].countResponses("tcp", "127.0.0.1:80", "192.0.2.2", 3), all, 1)
	all[2].countResponses("tcp", at(all[1].back, 8000), all[2].back.String(), 1)
}
