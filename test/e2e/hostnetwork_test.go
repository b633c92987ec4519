package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Two machines are in 10.0.0.0/24, filter their input and reverse paths, and have ndots in their resolv.conf. The
// second one also has an address in the subnet that the first one has chosen for the ingress network.
func TestMachinesWithTheirOwnNetwork(t *testing.T) {
	c := ownCluster(t, "hostnet", lab.Options{Nodes: 2, Network: lan})
	// says repeats a command until it prints the text, whether it fails or not.
	says := func(host, command, want string) (out string) {
		t.Helper()
		eventually(t, command+" says "+want, stepTimeout, func() error {
			out = c.runScript(t, host, c.binary+" "+command+" 2>&1 || true")
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				return fmt.Errorf("it says: %s", out)
			}
			return nil
		})
		return out
	}
	openPorts := func(host, advice string) {
		t.Helper()
		for _, m := range regexp.MustCompile(`Run '(iptables .*?)'`).FindAllStringSubmatch(advice, -1) {
			c.runScript(t, host, m[1])
		}
	}
	for i, h := range c.hosts {
		c.runScript(t, h.Name, fmt.Sprintf(`ip addr add 10.0.0.%d/24 dev eth0
			printf 'nameserver 127.0.0.1\noptions ndots:2\n' >/etc/resolv.conf
			sysctl -w net.ipv4.conf.all.rp_filter=2
			iptables -w -A INPUT -i lo -j ACCEPT
			iptables -w -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
			iptables -w -P INPUT DROP`, 11+i))
	}
	c.runScript(t, "vm2", "ip addr add 10.255.7.1/24 dev eth0")

	const initCommand = "init --advertise-addr 10.0.0.11 --listen-addr 10.0.0.11:2377 --dispatcher-heartbeat 20s"
	says("vm1", initCommand+" --default-addr-pool 10.0.0.0/24", "this machine's route 10.0.0.0/24 dev eth0")
	says("vm1", initCommand, "Warning: iptables blocks 2377/tcp")
	openPorts("vm1", says("vm1", "doctor --local --format json", "iptables blocks 4789/udp"))
	token := c.miniswarm(t, "vm1", "token", "-q", "worker")
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "10.0.0.12", "--token", strings.TrimSpace(token), "10.0.0.11")
	says("vm1", "doctor", "subnet 10.255.0.0/16 of network ingress overlaps with this machine's address 10.255.7.1")
	if routes := c.runScript(t, "vm2", "ip route show root 10.255.0.0/16"); strings.Count(routes, "\n") != 1 {
		t.Errorf("the cluster has routes in the machine's own network:\n%s", routes)
	}
	c.runScript(t, "vm1", "echo y | "+c.binary+" network rm ingress")
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "--ingress", "ingress")
	openPorts("vm2", says("vm2", "doctor --format json", "iptables blocks 4789/udp"))

	says("vm1", "network create -d overlay --subnet 10.255.7.0/25 taken", "route 10.255.7.0/24 dev eth0 of node vm2")
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", "--mode", "global", "-p", "80:8000",
		"--network", "app", "--dns-option", "ndots:1", c.witness+":1")
	web := c.waitRunning(t, "web", 2)
	for _, r := range web {
		for what, get := range map[string]func() (response, error){
			"the published port": func() (response, error) { return ask(t.Context(), c.addr(r.host, 80)) },
			"the name": func() (response, error) {
				return parseResponse(c.execIn(t.Context(), r, "get", "http://web:8000/"))
			},
		} {
			eventually(t, what+" leads to all replicas on "+r.host, stepTimeout, func() error {
				return askAllReplicas(byShortID(web), 2, get, "")
			})
		}
	}
	c.docker(t, "vm2", "run", "--rm", "--network", "app", "--entrypoint", "/witness", c.witness+":1", "lookup", "web")

	c.runScript(t, "vm2", "ip route add 10.1.0.0/16 via 10.0.0.1")
	out := says("vm1", "doctor", "subnet 10.1.0.0/24 of network app overlaps with this machine's route 10.1.0.0/16")
	if strings.Contains(out, "blocks") {
		t.Errorf("doctor still finds blocked traffic:\n%s", out)
	}
	t.Log(out)
}
