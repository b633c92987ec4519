package e2e

import (
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// bypassingRelease is the last release whose published ports bypass DOCKER-USER.
const bypassingRelease = level5Release

// vm1 has rules that allow only the machine of the test. vm2 has none, and vm3 is a stranger. A service publishes 8080,
// 8082 and 8083, the last of which it serves only over IPv4. 8084 is in host mode. A standalone container on vm1
// publishes 8081.
func TestDockerUser(t *testing.T) {
	c := ownCluster(t, "firewall", lab.Options{Nodes: 3})
	ctx := t.Context()
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	setRules := func(script string) {
		c.runScript(t, "vm1", fmt.Sprintf(`friend=%v; rule() { iptables -w -I DOCKER-USER "$@"; }
			iptables -w -F DOCKER-USER; %s`, c.MachineAddr(), script))
	}
	setRules("rule -i eth0 ! -s $friend -j DROP")
	c.downgrade(t, "vm1", releasedBinary(t, bypassingRelease), bypassingRelease)
	c.createCluster(t)
	c.allowSilence(t)
	c.typed(t, "network create --driver overlay back")
	c.typed(t, "service create --detach --name web --mode global --network back --env ONLY4=:8003 "+
		"-p 8080:8000 -p 8082:8001 -p 8083:8003 -p mode=host,published=8084,target=8000 "+
		"--domain shop.test:8000", c.witness+":1")
	c.runScript(t, "vm1", "docker run -d --restart always -p 8081:8000 "+c.witness+":1")
	c.untilPrinted(t, "domain ca", "BEGIN CERTIFICATE")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.typed(t, "domain ca")))

	stranger := func(addr string) (response, error) { return c.runWitness(t, "vm3", "get", "http://"+addr) }
	expectClosed := func(when string, addrs ...string) {
		t.Helper()
		var attempts sync.WaitGroup
		for _, addr := range append(addrs, addrs...) { // once for each replica
			attempts.Go(func() {
				if _, err := stranger(addr); err == nil {
					t.Errorf("%s: the stranger has reached %s", when, addr)
				}
			})
		}
		attempts.Wait()
	}
	check := func(when string) {
		t.Helper()
		eventually(t, when+": allowed traffic passes", stepTimeout, func() error {
			web, err := c.checkConverged(ctx, "web", 2)
			if err != nil {
				return err
			}
			_, err = ask(ctx, c.addr("vm1", 8081))
			for _, request := range []func() (response, error){
				func() (response, error) { return ask(ctx, c.addr("vm1", 8080)) },
				func() (response, error) { return stranger(c.addr("vm2", 8080)) },
				func() (response, error) { return parseResponse(c.execIn(ctx, web[0], "get", "http://web:8000")) },
				func() (response, error) { return parseResponse(c.execIn(ctx, web[1], "get", "http://web:8000")) },
				newDomainClient(t, "shop.test", c.addr("vm1", 443), roots, notKept).get,
				newDomainClient(t, "shop.test", c.addr("vm2", 443), roots, notKept).get,
			} {
				err = errors.Join(err, askAllReplicas(byShortID(web), 2, request, ""))
			}
			return err
		})
		expectClosed(when, c.addr("vm1", 8080), c.addr("vm1", 8081))
	}

	c.waitRouted(t, c.waitRunning(t, "web", 2), 8080, "vm1", "vm2")
	if _, err := stranger(c.addr("vm1", 8080)); err != nil {
		t.Fatalf("the port is closed before the upgrade: %v", err)
	}
	requests := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080))
	open := dialOpenAll(t, 4, c.addr("vm1", 8082), c.addr("vm2", 8082))
	c.upgrade(t, "vm1", bypassingRelease)
	c.waitForOutput(t, "vm1", "doctor --local --format json", "allows only certain IPv4 clients: 8080/tcp")
	check("after the upgrade")
	requests.expectNoFailures(t, "the upgrade")
	if err := open.checkAlive(); err != nil {
		t.Errorf("a connection from before the upgrade: %v", err)
	}

	setRules("rule -p tcp ! -s $friend -m conntrack --ctdir ORIGINAL --ctorigdstport 8080:8083 -j DROP")
	check("by published port")

	setRules("rule -d 10.0.0.0/8,172.16.0.0/12 -p tcp --syn -j DROP; rule -s $friend -j RETURN")
	if err := errors.Join(c.StopEngine(ctx, "vm1"), c.StartEngine(ctx, "vm1")); err != nil {
		t.Fatal(err)
	}
	check("by destination, after a restart of the engine")

	six := []string{c.addr6("vm1", 8080), c.addr6("vm1", 8083), c.addr6("vm1", 8084)}
	for _, addr := range six {
		eventually(t, addr+" is open", stepTimeout, func() error { _, err := stranger(addr); return err })
	}
	d, err := c.doctor(t, "vm1")
	openOverIPv6 := wantFinding{"vm1", "firewall", "warning", "open to IPv6 clients on eth0: 8080/tcp, 8082-8083/tcp"}
	if err := errors.Join(err, d.check(openOverIPv6)); err != nil {
		t.Fatal(err)
	}
	for _, advice := range regexp.MustCompile(`run '([^']*ip6tables[^']*)'`).FindAllStringSubmatch(
		fmt.Sprint(d.findings("vm1")), -1) {
		c.runScript(t, "vm1", advice[1])
	}
	expectClosed("with the rule that doctor printed", six...)

	setRules("rule -p tcp -m conntrack --ctorigdstport 8083 -j DROP")
	d, err = c.doctor(t, "vm1")
	closed := wantFinding{"vm1", "firewall", "ok", "blocks all IPv4 clients on other machines: 8083/tcp"}
	if err := errors.Join(err, d.check(closed)); err != nil {
		t.Error(err)
	}
}
