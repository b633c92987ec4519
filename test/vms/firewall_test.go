package vms

import (
	"regexp"
	"strings"
	"testing"
)

// plainPort is published with "docker run -p", to show what the rules do without miniswarm.
const plainPort = "8081"

// dockerUserRules are the usual ways to restrict a published port, besides vm1's in testdata/vm1.sh.
var dockerUserRules = map[*machine]string{
	// The range includes the container's port, to which virtual IPs and the reverse proxy connect.
	vm2: "iptables -I DOCKER-USER -p tcp -m conntrack --ctorigdstport 8000:8081 --ctdir ORIGINAL ! -s " + vm2.client() +
		" -j DROP",
	vm3: "iptables -I DOCKER-USER -i eth0 ! -s " + vm3.client() + " -j DROP",
}

// restrictPorts adds vm2's DOCKER-USER rule. The other machines had theirs before they joined the cluster.
func restrictPorts(t *testing.T) {
	must(t, route{stranger, vm2.ipv4()}.reaches(webURL, len(machines)))
	vm2.run(t, dockerUserRules[vm2])
	onAll(t, func(t *testing.T, m *machine) {
		runPlainContainer(t, m)
		checkDockerUser(t, m)
	})
}

func runPlainContainer(t *testing.T, m *machine) {
	m.run(t, "docker run -d --name plain --restart always -p 0.0.0.0:"+plainPort+":8000 "+
		"$(docker image ls -q miniswarm.internal/web_web)")
}

// checkDockerUser checks that the rules close published ports to a stranger, and nothing else. The machine's own client
// is a stranger to the other machines, so it reaches their replicas only if the entry node alone decides.
func checkDockerUser(t *testing.T, m *machine) {
	awaitWeb(t, m)
	eventually(t, func() error { return through(m).reaches("http://node:"+plainPort, 1) })
	outside := route{stranger, m.ipv4()}
	outside.assertDropped(t, plainPort, webPort, primePort)
	must(t, outside.reaches("https://web.test/", len(machines)))
	checkVirtualIP(t, m)
}

func reloadFirewalls(t *testing.T) {
	vm1.run(t, "ufw reload")
	vm2.run(t, "firewall-cmd --reload")
	// The engine reacts after the command has returned. It deletes and reinserts its jump to DOCKER-USER, which opens the
	// plain port for a moment, and then puts its bridges back into its zone. The mesh has its own jump.
	route{stranger, vm2.ipv4()}.assertDropped(t, webPort, primePort)
	eventually(t, func() error {
		_, err := vm2.try("firewall-cmd --zone=docker --query-interface=docker0", nil)
		return err
	})
	onAll(t, checkDockerUser)
}

var ip6tablesCommand = regexp.MustCompile(`(for port in [^']*)?ip6tables -[^']*`)

// restrictIPv6 follows doctor's advice for ports that are restricted only for IPv4. The kernel forwards IPv6 clients to
// the prime service. The daemon proxies them to the web service, which listens on an IPv4 address.
func restrictIPv6(t *testing.T) {
	onAll(t, func(t *testing.T, m *machine) {
		outside := route{strangerIPv6, m.ipv6()}
		must(t, outside.reaches(webURL, len(machines)))
		eventually(t, func() error { return outside.reaches(primeURL, 4) })
		report, _ := m.try("miniswarm doctor --local --format json", nil)
		commands := ip6tablesCommand.FindAllString(report, -1)
		if commands == nil {
			t.Fatalf("doctor prints no rule that closes the ports for IPv6:\n%s", report)
		}
		m.run(t, strings.Join(commands, "\n"))
		outside.assertDropped(t, webPort, primePort)
		must(t, outside.reaches("https://web.test/", len(machines)))
	})
}
