package e2e

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// domainLab is a cluster of three nodes in which service shop, a witness, has the domain shop.test.
type domainLab struct {
	*testCluster
	roots *x509.CertPool // of the cluster's own CA
}

// TestDomains has one lab for all that domains need of real hosts. Each step but the last leaves shop with three
// replicas that respond through every node that runs.
func TestDomains(t *testing.T) {
	c := &domainLab{testCluster: ownCluster(t, "domains", lab.Options{Nodes: 3}), roots: x509.NewCertPool()}
	c.createCluster(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"the first domain", c.firstDomain},
		{"a wrong port", c.wrongPort},
		{"updates and scaling", c.updateAndScale},
		{"a version that answers with errors", c.badResponses},
		{"a version that fails its POSTs", c.failingPosts},
		{"a version that hangs", c.hangingResponses},
		{"a slow request", c.slowRequest},
		{"an only replica without a health check", c.onlyReplica},
		{"restarts and upgrades", c.restartAndUpgrade},
		{"a killed proxy", c.killProxy},
		{"rules", c.rules},
		{"two versions", c.twoVersions},
		{"a certificate from a secret", c.ownCertificate},
		{"a certificate from a CA", c.orderedCertificate},
		{"a node loses power", c.losePower},
		{"the last domain", c.lastDomain},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

func (c *domainLab) firstDomain(t *testing.T) {
	c.waitNoProxy(t, "vm1", "vm2", "vm3")
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "shop", "--replicas", "3", "--domain", "shop.test:8000",
		"--update-order", "start-first", "--update-parallelism", "0", "--update-monitor", "1ms", "--log-driver", "none",
		c.witness+":1")
	eventually(t, "the cluster has a CA", stepTimeout, func() error {
		root, err := c.tryMiniswarm(t, "vm1", "domain", "ca")
		if err == nil && !c.roots.AppendCertsFromPEM([]byte(root)) {
			err = fmt.Errorf("no certificate in %q", root)
		}
		return err
	})
	c.waitServed(t, 3, "vm1", "vm2", "vm3")

	six := netip.AddrPortFrom(c.hosts[1].Addr6, 443).String()
	if _, err := newDomainClient(t, "shop.test", six, c.roots, notKept).get(); err != nil {
		t.Errorf("over IPv6: %v", err)
	}
	status, err := c.Output(t.Context(), "vm2", "cat", "/proc/"+c.proxyOf(t, "vm2")+"/status")
	for _, want := range []string{"Uid:\t65534\t65534\t65534", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1"} {
		if !strings.Contains(status, want) {
			t.Errorf("the proxy's status lacks %q: %s %v", want, status, err)
		}
	}
}

func (c *domainLab) wrongPort(t *testing.T) {
	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-add", "wrong.test:443", "shop")
	for _, command := range [][]string{{"domain", "ls"}, {"doctor"}} {
		eventually(t, command[0]+" names the port", stepTimeout, func() error {
			out, err := c.tryMiniswarm(t, "vm1", command...)
			if text := fmt.Sprint(out, err); !strings.Contains(text, "service shop: a replica is not listening on port 443") {
				return errors.New(text)
			}
			return nil
		})
	}
	c.miniswarm(t, "vm1", "service", "update", "-d", "--domain-rm", "wrong.test", "shop")
}

func (c *domainLab) updateAndScale(t *testing.T) {
	c.allowSilence(t)
	defer steadyRequests(t, c.clients(t, "vm1", "vm2", "vm3"), http.MethodGet, http.MethodPost)()
	c.miniswarm(t, "vm1", "service", "update", "--image", c.witness+":2", "--replicas", "4", "shop")
	c.waitServed(t, 4, "vm1")
	c.miniswarm(t, "vm1", "service", "scale", "-d", "shop=3")
	c.waitServed(t, 3, "vm1", "vm2", "vm3")
}

func (c *domainLab) restartAndUpgrade(t *testing.T) {
	c.allowSilence(t)
	hosts := []string{"vm1", "vm2", "vm3"}
	finish := steadyRequests(t, c.clients(t, hosts...), http.MethodGet, http.MethodPost)
	carries, stream := c.client(t, "vm2", keptHTTP1).upgrade(t)

	before := c.proxyOf(t, "vm2")
	c.restartAfter(t, "vm2", "true")
	c.waitAllReady(t)
	if after := c.proxyOf(t, "vm2"); after != before {
		t.Errorf("the proxy was %s before the daemon's restart, and is %s", before, after)
	}

	// Only root may read the new binary.
	newer := filepath.Join(t.TempDir(), "miniswarm")
	c.runOn(t, "vm1", "install", "-m", "700", c.binary, newer)
	for _, host := range hosts {
		old := c.proxyOf(t, host)
		c.restartAfter(t, host, "mount", "--bind", newer, c.binary)
		eventually(t, host+" has a new proxy", stepTimeout, func() error {
			if now := c.proxies(t, host); !slices.ContainsFunc(now, func(pid string) bool { return pid != old }) {
				return fmt.Errorf("its proxies are %v", now)
			}
			return nil
		})
	}
	if err := carries(); err != nil {
		t.Errorf("the upgraded connection has not survived: %v", err)
	}
	stream.Close()
	for _, host := range hosts {
		c.proxyOf(t, host) // the predecessor ends with its last connection
	}
	finish()
}

func (c *domainLab) killProxy(t *testing.T) {
	c.runOn(t, "vm2", "sh", "-c", "kill -KILL "+c.proxyOf(t, "vm2"))
	c.waitServed(t, 3, "vm1", "vm2", "vm3")
}

func (c *domainLab) losePower(t *testing.T) {
	other, lost := "vm2", "vm3"
	if replicasPerHost(c.replicas(t, "shop"))[lost] == 0 {
		other, lost = lost, other
	}
	defer steadyRequests(t, c.clients(t, "vm1", other), http.MethodGet)()
	must(t, c.Fail(t.Context(), lost))
	eventually(t, "its replica is replaced", stepTimeout, func() error {
		all, err := c.tryReplicas(t.Context(), "shop")
		if n := replicasPerHost(all); err == nil && n["vm1"]+n[other] < 3 {
			err = fmt.Errorf("the replicas are on %v", n)
		}
		return err
	})

	// After the boot, the node refuses connections at first, but not once it is Ready.
	must(t, c.Start(t.Context(), lost))
	var err error
	eventually(t, lost+" accepts connections", stepTimeout, func() error {
		ready := c.checkReady(t.Context()) == nil
		if _, err = c.client(t, lost, notKept).get(); !ready && errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		return nil
	})
	if err != nil {
		t.Errorf("the first request after a boot: %v", err)
	}
}

func (c *domainLab) lastDomain(t *testing.T) {
	c.miniswarm(t, "vm3", "leave")
	c.waitNoProxy(t, "vm3")
	c.miniswarm(t, "vm1", "service", "rm", "shop")
	c.waitNoProxy(t, "vm1", "vm2")
}

func (c *domainLab) client(t *testing.T, host string, kind clientKind) domainClient {
	return newDomainClient(t, "shop.test", c.addr(host, 443), c.roots, kind)
}

// clients returns a client of each kind for each host.
func (c *domainLab) clients(t *testing.T, hosts ...string) (all []domainClient) {
	for _, host := range hosts {
		all = append(all, c.client(t, host, notKept), c.client(t, host, keptHTTP1), c.client(t, host, keptHTTP2))
	}
	return all
}

// waitServed waits until shop has n replicas, and each has responded through each host.
func (c *domainLab) waitServed(t *testing.T, n int, hosts ...string) {
	t.Helper()
	all := byShortID(c.waitRunning(t, "shop", n))
	for _, host := range hosts {
		eventually(t, host+" reaches every replica", stepTimeout, func() error {
			return askAllReplicas(all, 4*n, c.client(t, host, notKept).get, "")
		})
	}
}

// proxies returns the pids of the proxies that run on a host.
func (c *domainLab) proxies(t *testing.T, host string) []string {
	t.Helper()
	out, err := c.Output(t.Context(), host, "sh", "-c",
		`grep -lsz '^miniswarm-proxy$' /proc/[0-9]*/cmdline | cut -d/ -f3`)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(out)
}

// proxyOf waits until a host has exactly one proxy, and returns its pid.
func (c *domainLab) proxyOf(t *testing.T, host string) (pid string) {
	t.Helper()
	eventually(t, host+" has one proxy", stepTimeout, func() error {
		all := c.proxies(t, host)
		if len(all) != 1 {
			return fmt.Errorf("its proxies are %v", all)
		}
		pid = all[0]
		return nil
	})
	return pid
}

func (c *domainLab) waitNoProxy(t *testing.T, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		eventually(t, host+" has nothing of a proxy", stepTimeout, func() error {
			left, err := c.Output(t.Context(), host, "sh", "-c",
				`ss -Htln '( sport = 80 or sport = 443 )' && if [ -e /run/miniswarm/proxy ]; then echo a directory; fi`)
			if pids := c.proxies(t, host); err == nil && (left != "" || len(pids) > 0) {
				err = fmt.Errorf("it has %q and the processes %v", left, pids)
			}
			return err
		})
	}
}
