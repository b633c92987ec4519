package e2e

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/labnet"
)

const vxlanPackets = "udp dport 4789"

// publicAddr returns the public IPv4 address of a host.
func (c *testCluster) publicAddr(host string) string {
	four, _ := labnet.Public(c.hosts[slices.IndexFunc(c.hosts, func(h lab.Host) bool { return h.Name == host })])
	return four.String()
}

// joinPublic joins a worker through a manager's public address, as the README does, and returns the warnings.
func (c *testCluster) joinPublic(t *testing.T, host, manager string) string {
	t.Helper()
	token := strings.TrimSpace(c.miniswarm(t, manager, "token", "-q", "worker"))
	s := c.run(t.Context(), t, host, nil, "join", "--token", token, c.publicAddr(manager)+":2377")
	if s.code != 0 {
		t.Fatalf("join on %s: %+v", host, s)
	}
	return s.err
}

// createShop runs one replica on a host, behind the domain shop.test and the ports 8080 (HTTP) and 8081 (lines).
func (c *testCluster) createShop(t *testing.T, manager, host string) {
	t.Helper()
	c.miniswarm(t, manager, "service", "create", "--quiet", "--name", "shop", "--domain", "shop.test:8000",
		"-p", "8080:8000", "-p", "8081:8001", "--constraint", "node.hostname=="+host, c.witness+":1")
}

// sendCookie sends a new cookie to the shop through a host, by HTTPS and by the published port, and returns it.
func (c *testCluster) sendCookie(t *testing.T, host string) string {
	t.Helper()
	cookie := "session=" + rand.Text()
	for _, url := range []string{"https://shop.test/", "http://127.0.0.1:8080/"} {
		eventually(t, url+" responds on "+host, stepTimeout, func() error {
			_, err := c.Output(t.Context(), host, "curl", "--fail", "--silent", "--show-error", "--max-time", "5",
				"--insecure", "--noproxy", "*", "--resolve", "shop.test:443:127.0.0.1", "--cookie", cookie, url)
			return err
		})
	}
	return cookie
}

// waitForDoctor waits until doctor on vm1 fails or does not, and prints all texts.
func (c *testCluster) waitForDoctor(t *testing.T, fails bool, texts ...string) {
	t.Helper()
	const failure = 2 // 1 is for warnings, which a busy machine causes
	eventually(t, fmt.Sprintf("doctor says %q; it fails: %v", texts, fails), stepTimeout, func() error {
		s := c.run(t.Context(), t, "vm1", nil, "doctor", "--format", "json", "--state-dir", "/nowhere")
		missing := func(text string) bool { return !strings.Contains(s.out, text) }
		if (s.code == failure) != fails || slices.ContainsFunc(texts, missing) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// The README's commands need no other flag between public addresses, and a closed port does not cause plain text.
func TestReadmeBetweenPublicAddresses(t *testing.T) {
	c := ownCluster(t, "public", lab.Options{Nodes: 3, Network: cloud})
	c.managers, c.workers = []string{"vm1"}, []string{"vm2", "vm3"}
	network := labnet.Of(t, c.Lab)
	plain, onWire := network.CountPublic("vxlan", vxlanPackets), network.CapturePublic("vm1")
	c.miniswarm(t, "vm1", "init", "--advertise-addr", c.publicAddr("vm1"))
	c.allowSilence(t)
	if warnings := c.joinPublic(t, "vm2", "vm1"); strings.Contains(warnings, "4790") {
		t.Errorf("join names an open port: %s", warnings)
	}
	network.Drop("udp dport 4790")
	if warnings := c.joinPublic(t, "vm3", "vm1"); !strings.Contains(warnings, "open 4790/udp") {
		t.Errorf("join does not name the closed port: %s", warnings)
	}
	c.waitForOutput(t, "vm1", "doctor --format json", "open 4790/udp")
	network.Allow()
	c.waitAllReady(t)
	c.waitForDoctor(t, false, "2 through a WireGuard tunnel")

	c.createShop(t, "vm1", "vm2")
	cookie := c.sendCookie(t, "vm1")
	c.miniswarm(t, "vm1", "service", "rm", "shop")
	c.followReadme(t)
	if n := plain(); n > 0 || onWire(cookie) {
		t.Errorf("%d VXLAN packets were on the public network; the cookie was: %v", n, onWire(cookie))
	}

	c.downgrade(t, "vm3", releasedBinary(t, latestRelease), latestRelease)
	eventually(t, "0.10 is refused", stepTimeout, func() error {
		if !strings.Contains(readFile(t, c.hosts[2].DaemonLog), "upgrade miniswarm on the refused node") {
			return fmt.Errorf("%s has no refusal", c.hosts[2].DaemonLog)
		}
		return nil
	})
}

// A cluster of 0.10 keeps working while its tunnel cannot, and then switches without closing a connection.
func TestUpgradeBetweenPublicAddresses(t *testing.T) {
	old := releasedBinary(t, latestRelease)
	c := ownCluster(t, "publicup", lab.Options{Nodes: 2, Network: cloud})
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	network := labnet.Of(t, c.Lab)
	plain, onWire := network.CountPublic("vxlan", vxlanPackets), network.CapturePublic("vm1")
	c.downgrade(t, "vm1", old, latestRelease)
	c.downgrade(t, "vm2", old, latestRelease)
	c.miniswarm(t, "vm1", "init", "--advertise-addr", c.publicAddr("vm1"), "--dispatcher-heartbeat", "20s")
	c.joinPublic(t, "vm2", "vm1")
	c.createShop(t, "vm1", "vm2")
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "app")
	const create = "service create --detach --network app --constraint node.hostname=="
	c.typed(t, create+"vm1 --name client", c.witness+":1")
	c.typed(t, create+"vm2 --name echo", c.witness+":1", "echo")
	client, echo, shop := c.waitRunning(t, "client", 1), c.waitRunning(t, "echo", 1), c.waitRunning(t, "shop", 1)
	// The containers' MTU leaves no room for WireGuard. The first bytes also make both nodes learn MAC addresses.
	sendLarge := func() error {
		out, err := c.execIn(t.Context(), client[0], "send", "5s", "1000000,tcp,echo:8000", "1422,udp,echo:8002")
		if err != nil || strings.Count(out, " ok") != 2 {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	}
	expectPlain := func(doctorSays ...string) {
		t.Helper()
		c.waitForDoctor(t, true, append(doctorSays, "with vm2 crosses a public network in plain text")...)
		cookie := c.sendCookie(t, "vm1")
		eventually(t, "the capture has the cookie", stepTimeout, func() error {
			if !onWire(cookie) {
				return fmt.Errorf("no frame has %s", cookie)
			}
			return sendLarge()
		})
	}
	p, open := startProbe(t, c.addr("vm1", 8080)), dialOpenAll(t, 2, c.addr("vm1", 8081))

	c.upgrade(t, "vm1", latestRelease)
	expectPlain()
	network.Drop("udp dport 4790")
	c.upgrade(t, "vm2", latestRelease)
	expectPlain("open 4790/udp")

	network.Allow()
	c.waitForDoctor(t, false, "reachable through a WireGuard tunnel")
	before := plain()
	must(t, sendLarge())
	cookie := c.sendCookie(t, "vm1")
	must(t, open.checkAlive())
	p.expectNoFailures(t, "during the upgrade")

	// There is no way back, also for a restarted daemon.
	network.Drop("udp dport 4790")
	c.restartAfter(t, "vm1", "true")
	c.waitForOutput(t, "vm1", "doctor --format json", "open 4790/udp")
	if n := plain() - before; n > 0 || onWire(cookie) {
		t.Errorf("%d VXLAN packets have followed the switch; the cookie was on the wire: %v", n, onWire(cookie))
	}
	expectSameContainers(t, slices.Concat(client, echo, shop),
		slices.Concat(c.replicas(t, "client"), c.replicas(t, "echo"), c.replicas(t, "shop")))
}

// Of two clusters, only the second has opted out. Each keeps its choice when it is recovered from a backup. The test
// also prints their throughput.
func TestOptOutBetweenPublicAddresses(t *testing.T) {
	c := ownCluster(t, "optout", lab.Options{Nodes: 4, Network: cloud})
	network := labnet.Of(t, c.Lab)
	pairs := []struct {
		manager, worker string
		flags           []string
	}{{"vm1", "vm2", nil}, {"vm3", "vm4", []string{"--encrypt=false"}}}
	for _, p := range pairs {
		c.miniswarm(t, p.manager,
			append([]string{"init", "--advertise-addr", "eth1", "--dispatcher-heartbeat", "20s"}, p.flags...)...)
		c.joinPublic(t, p.worker, p.manager)
		c.createShop(t, p.manager, p.worker)
		c.sendCookie(t, p.manager)
	}
	for range 3 {
		for _, p := range pairs {
			t.Logf("init %v: %.1f MiB/s at a load of %.4s", p.flags, downloadRate(t, c.addr(p.manager, 8080)),
				readFile(t, "/proc/loadavg"))
		}
	}
	key := writeFile(t, "key", "a key that is as long as the manual's: 44 B\n")
	for _, p := range pairs {
		// The two hosts swap their roles, so both are new nodes.
		file := filepath.Join(t.TempDir(), "backup")
		c.miniswarm(t, p.manager, "backup", "--key-file", key, file)
		c.miniswarm(t, p.worker, "leave")
		c.miniswarm(t, p.manager, "leave", "--force")
		plain := network.CountPublic(p.manager, vxlanPackets)
		c.miniswarm(t, p.worker, "recover", "--advertise-addr", "eth1", "--from", file, "--key-file", key)
		network.Drop("udp dport 4790")
		c.joinPublic(t, p.manager, p.worker)
		c.waitForOutput(t, p.worker, "doctor --format json", `"peers"`)
		if optedOut := p.flags != nil; (plain() > 0) != optedOut {
			t.Errorf("init %v: %d VXLAN packets after the recovery", p.flags, plain())
		}
		network.Allow()
	}
}

// downloadRate returns the MiB/s of one connection that downloads 32 MiB from a witness.
func downloadRate(t *testing.T, addr string) float64 {
	t.Helper()
	client := http.Client{Transport: &http.Transport{}, Timeout: stepTimeout}
	defer client.CloseIdleConnections()
	var bytes int64
	began := time.Now()
	for bytes < 32<<20 {
		resp, err := client.Get("http://" + addr + "/large/")
		must(t, err)
		n, err := io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		must(t, err)
		bytes += n
	}
	return float64(bytes) / (1 << 20) / time.Since(began).Seconds()
}
