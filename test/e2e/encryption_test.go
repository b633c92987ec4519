package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// encryptShared makes the tests run on clusters that were created with 'init --encrypt'.
var encryptShared = os.Getenv("MINISWARM_LAB_ENCRYPT") == "1"

func (c *testCluster) runScript(t *testing.T, host, script string) string {
	t.Helper()
	return c.runOn(t, host, "sh", "-ec", script)
}

// waitForOutput repeats a miniswarm command until it prints the text, whether it fails or not.
func (c *testCluster) waitForOutput(t *testing.T, host, command, want string) {
	t.Helper()
	eventually(t, command+" on "+host+" prints "+want, stepTimeout, func() error {
		if out := c.runScript(t, host, c.binary+" "+command+" 2>&1 || true"); !strings.Contains(out, want) {
			return fmt.Errorf("it prints: %s", out)
		}
		return nil
	})
}

// expectConnected waits until each replica of service reaches all by its name, and each entry by the published port.
func (c *testCluster) expectConnected(t *testing.T, service string, n int, entries ...string) {
	t.Helper()
	all := c.waitRunning(t, service, n)
	for _, r := range all {
		eventually(t, "the name leads to all replicas on "+r.host, stepTimeout, func() error {
			return askAllReplicas(byShortID(all), n, func() (response, error) {
				return parseResponse(c.execIn(t.Context(), r, "get", "http://"+service+":8000/"))
			}, "")
		})
	}
	for _, entry := range entries {
		client := c.MachineAddr()
		if netip.MustParseAddrPort(entry).Addr().Is6() {
			client = c.MachineAddr6()
		}
		eventually(t, "all replicas see the client of "+entry, stepTimeout, func() error {
			request := func() (response, error) { return ask(t.Context(), entry) }
			return askAllReplicas(byShortID(all), n, request, client.String())
		})
	}
}

// countPackets counts the packets that leave a host and match an nftables expression. none reports whether there were
// none.
func (c *testCluster) countPackets(t *testing.T, host, name, match string) (none func() bool) {
	t.Helper()
	c.runScript(t, host, fmt.Sprintf(
		"nft 'table inet %s { chain c { type filter hook postrouting priority 200; oifname eth0 %s counter; }; }'",
		name, match))
	return func() bool { return strings.Contains(c.runScript(t, host, "nft list table inet "+name), "packets 0 ") }
}

// Two managers and a worker know each other by IPv6 addresses, and encrypt everything. Names and published ports work,
// and no request fails while the keys change and the service is updated.
func TestEncryptedClusterOverIPv6(t *testing.T) {
	c := ownCluster(t, "encrypt", lab.Options{Nodes: 3, Network: cloud})
	c.managers, c.workers = []string{"vm1", "vm2"}, []string{"vm3"}
	var entries []string
	nothingPlain := map[string]func() bool{}
	for i, h := range c.hosts {
		entries = append(entries, c.addr(h.Name, 80), netip.AddrPortFrom(h.Addr6, 80).String())
		nothingPlain[h.Name] = c.countPackets(t, h.Name, "plain", "meta l4proto { tcp, udp } th dport { 4789, 7946, 8000 }")
		c.runScript(t, h.Name,
			fmt.Sprintf("iptables -w -A INPUT -i eth0 -s %v,%v -j DROP", c.hosts[(i+1)%3].Addr, c.hosts[(i+2)%3].Addr))
		args := []string{"init", "--encrypt", "--dispatcher-heartbeat", "20s"}
		if i > 0 {
			token := c.miniswarm(t, "vm1", "token", "-q", []string{1: "manager", 2: "worker"}[i])
			args = []string{"join", "--token", strings.TrimSpace(token), c.hosts[0].Addr6.String()}
		}
		c.miniswarm(t, h.Name, append(args, "--advertise-addr", h.Addr6.String(), "--listen-addr", "[::]")...)
	}
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", "--mode", "global", "-p", "80:8000",
		"--network", "app", "--update-monitor", "1ms", c.witness+":h1")
	c.expectConnected(t, "web", 3, entries...)
	c.waitForOutput(t, "vm1", "doctor --format json", fmt.Sprintf("vm3 at [%v]:4790 (MTU 1326)", c.hosts[2].Addr6))
	c.waitForOutput(t, "vm3", "metrics", `miniswarm_mesh_peers{way="wireguard"} 2`)

	keyTime := func(host string) string {
		return between(c.miniswarm(t, host, "metrics"), "\nminiswarm_wireguard_key_timestamp_seconds ", "\n")
	}
	before := map[string]string{}
	for _, h := range c.hosts {
		before[h.Name] = keyTime(h.Name)
	}
	p := startProbe(t, entries...)
	c.miniswarm(t, "vm1", "update", "--rotate-network-keys")
	for host, old := range before {
		eventually(t, host+" has a new key", stepTimeout, func() error {
			if keyTime(host) == old {
				return fmt.Errorf("its key is from %s", old)
			}
			return nil
		})
	}
	c.miniswarm(t, "vm1", "service", "update", "--quiet", "--image", c.witness+":h2", "web")
	p.expectNoFailures(t, "while keys and replicas changed")
	for host, none := range nothingPlain {
		if !none() {
			t.Errorf("%s has sent packets without encryption", host)
		}
	}

	const ownMounts = "grep ' /run/.*wireguard' /proc/mounts" // a host also sees the machine's mounts outside /run
	c.runScript(t, "vm3", ownMounts)
	c.miniswarm(t, "vm3", "leave")
	c.miniswarm(t, "vm1", "node", "rm", "--force", "vm3")
	c.waitForOutput(t, "vm1", "metrics", `miniswarm_wireguard_peers{way="direct"} 1`)
	if left := c.runScript(t, "vm3", "ss -Huan sport = 4790; "+ownMounts+" || true"); left != "" {
		t.Errorf("left on vm3:\n%s", left)
	}
}

// vm2 has a private address behind the router vm3. It joins like any worker, and runs a part of a stack with an
// encrypted network.
func TestWorkerBehindNAT(t *testing.T) {
	c := ownCluster(t, "nat", lab.Options{Nodes: 3, Network: lan})
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	c.runScript(t, "vm3", `ip addr add 192.168.77.1/24 dev eth0
		sysctl -w net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0
		iptables -w -P FORWARD ACCEPT
		iptables -w -t nat -A POSTROUTING -s 192.168.77.2 -j MASQUERADE --random`)
	c.runScript(t, "vm2", fmt.Sprintf("ip addr add 192.168.77.2/24 dev eth0; ip route add %v via 192.168.77.1",
		c.hosts[0].Addr))
	c.runScript(t, "vm1", "ip route add unreachable 192.168.77.0/24")
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0", "--dispatcher-heartbeat", "20s")
	token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", "worker"))
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "192.168.77.2", "--token", token, c.addr("vm1", 2377))
	c.waitForOutput(t, "vm1", "doctor --format json", fmt.Sprintf("reaches vm2 at %v:", c.hosts[2].Addr))

	c.miniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", writeFile(t, "compose.yaml", `
services:
  web: {image: "`+c.witness+`:1", ports: ["80:8000"], deploy: {mode: global}}
networks:
  default: {driver_opts: {encrypted: ""}}
`), "s")
	c.expectConnected(t, "s_web", 2, c.addr("vm1", 80), c.addr("vm2", 80), fmt.Sprintf("[%v]:80", c.hosts[0].Addr6))
	id := c.miniswarm(t, "vm1", "network", "inspect", "--format", "{{.Id}}", "s_default")[:10]
	if links := c.runScript(t, "vm1", "ip -br link show type vxlan"); strings.Count(links, id) != 1 ||
		!strings.Contains(links, id+"W") {
		t.Errorf("network %s should have only its tunnel device:\n%s", id, links)
	}

	// The manager must find the router's port again.
	must(t, c.StopDaemon(t.Context(), "vm1"))
	must(t, c.StartDaemon(t.Context(), "vm1"))
	c.expectConnected(t, "s_web", 2, c.addr("vm1", 80))
}
