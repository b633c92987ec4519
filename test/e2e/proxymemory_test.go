package e2e

import (
	"crypto/x509"
	"errors"
	"net/http"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// TestIdleClientsOnASmallHost keeps more HTTPS connections open than fit into the memory of the only node.
func TestIdleClientsOnASmallHost(t *testing.T) {
	const memory, visitors = 512 << 20, 12_000
	c := smallDomainLab(t, memory)
	daemon, proxy := c.daemonPID(t, "vm1"), c.proxyOf(t, "vm1")

	visits, ctx := errgroup.WithContext(t.Context())
	visits.SetLimit(16)
	for i := 0; i < visitors && ctx.Err() == nil; i++ {
		client := c.client(t, "vm1", []clientKind{keptHTTP1, keptHTTP2}[i%2])
		visits.Go(func() error { return client.visit(ctx, http.MethodGet, "/", stepTimeout) })
		if i%2000 == 0 {
			c.miniswarm(t, "vm1", "service", "ls")
		}
	}
	must(t, visits.Wait())
	c.miniswarm(t, "vm1", "service", "scale", "-d", "shop=2")
	c.waitServed(t, 2, "vm1")
	if now := c.proxyOf(t, "vm1"); now != proxy {
		t.Fatalf("the proxy was %s, and is %s", proxy, now)
	}
	if peak := c.peakHeapOf(t, proxy); peak > memory/4*11/10 { // Go's memory limit is soft
		t.Errorf("the proxy has used %d MiB", peak>>20)
	}

	c.runOn(t, "vm1", "sh", "-c", "kill -KILL "+proxy)
	c.waitServed(t, 2, "vm1")
	if now := c.daemonPID(t, "vm1"); now != daemon {
		t.Errorf("the daemon was %s before the proxy was killed, and is %s", daemon, now)
	}
}

// smallDomainLab returns one host that serves shop.
func smallDomainLab(t *testing.T, memory int64) *domainLab {
	c := &domainLab{
		testCluster: ownCluster(t, "idle", lab.Options{Nodes: 1, Memory: memory}), roots: x509.NewCertPool(),
	}
	c.createCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "shop", "--domain", "shop.test:8000",
		"--log-driver", "none", c.witness+":1")
	eventually(t, "the cluster has a CA", stepTimeout, func() error {
		root, err := c.tryMiniswarm(t, "vm1", "domain", "ca")
		if err == nil && !c.roots.AppendCertsFromPEM([]byte(root)) {
			err = errors.New("no certificate in " + root)
		}
		return err
	})
	c.waitServed(t, 1, "vm1")
	return c
}

// peakHeapOf returns the greatest resident memory of a process on vm1, without the pages of its binary.
func (c *domainLab) peakHeapOf(t *testing.T, pid string) int {
	out, err := c.Output(t.Context(), "vm1", "awk",
		`/^VmHWM:/ { peak = $2 } /^Rss(File|Shmem):/ { peak -= $2 } END { printf "%d", peak }`, "/proc/"+pid+"/status")
	must(t, err)
	kib, err := strconv.Atoi(out)
	must(t, err)
	t.Logf("the proxy's peak is %d MiB", kib>>10)
	return kib << 10
}
