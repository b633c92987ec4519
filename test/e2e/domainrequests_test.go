package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// badResponses updates the only replica of a service, so that no old one is left to compare with.
func (c *domainLab) badResponses(t *testing.T) {
	c.allowSilence(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "till", "--domain", "till.test:8000",
		"--update-max-error-rate", "2%", "--update-failure-action", "rollback", "--update-monitor", "1ms",
		"--rollback-monitor", "1ms", "--update-order", "start-first", "--log-driver", "none", c.witness+":1")
	defer c.miniswarm(t, "vm1", "service", "rm", "till")

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, host := range []string{"vm2", "vm3"} {
		client := newDomainClient(t, "till.test", c.addr(host, 443), c.roots, keptHTTP1)
		eventually(t, host+" serves the domain", stepTimeout, func() error { _, err := client.get(); return err })
		clients.Go(func() {
			for retry.Sleep(ctx, 25*time.Millisecond) {
				_, _ = client.get() // some are meant to fail
			}
		})
	}
	served := func(s usage.ServiceStats) bool {
		return s.Errors == usage.Known(0) && s.RequestMillis.Known() &&
			len(s.Replicas) == 1 && s.Replicas[0].Requests.Or(0) > 5
	}
	awaitStats(t, c.testCluster, "service", "till", served)

	// The update ends with the error rate check, long before its monitor period.
	out, err := c.tryMiniswarm(t, "vm1", "service", "update", "-q", "--env-add", "BROKEN=visitors",
		"--update-monitor", "1m", "till")
	if err == nil || !strings.Contains(out+err.Error(), "rolled back because the new replicas answer worse") {
		t.Fatalf("the update has ended with %v: %s", err, out)
	}
	client := newDomainClient(t, "till.test", c.addr("vm1", 443), c.roots, notKept)
	eventually(t, "the old version answers", stepTimeout, func() error { _, err := client.get(); return err })
}

// visit asks for a path, and gives up after limit.
func (d domainClient) visit(ctx context.Context, method, path string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, method, "https://"+d.name+path, nil)
	resp, err := d.client.Do(req)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

// hangingResponses updates to a version whose front page works, so that only the visitors' requests can show the bug.
func (c *domainLab) hangingResponses(t *testing.T) {
	c.allowSilence(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "cart", "--domain", "cart.test:8000",
		"--update-max-error-rate", "2%", "--update-failure-action", "rollback", "--update-monitor", "1ms",
		"--rollback-monitor", "1ms", "--update-order", "start-first", "--log-driver", "none", c.witness+":1")
	defer c.miniswarm(t, "vm1", "service", "rm", "cart")
	client := newDomainClient(t, "cart.test", c.addr("vm2", 443), c.roots, keptHTTP2)
	eventually(t, "vm2 serves the domain", stepTimeout, func() error { _, err := client.get(); return err })

	ctx, stop := context.WithCancel(t.Context())
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer stop()
	visitors.Go(func() {
		for retry.Sleep(ctx, 50*time.Millisecond) {
			visitors.Go(func() { _ = client.visit(ctx, http.MethodGet, "/cart", 3*time.Second) }) // some must fail
		}
	})
	awaitStats(t, c.testCluster, "service", "cart", func(s usage.ServiceStats) bool { return s.Requests.Or(0) > 5 })
	out, err := c.tryMiniswarm(t, "vm1", "service", "update", "-q", "--env-add", "HANGS=/cart",
		"--update-monitor", "1m", "cart")
	if err == nil || !strings.Contains(out+err.Error(), "rolled back because the new replicas answer worse") {
		t.Fatalf("the update has ended with %v: %s", err, out)
	}
}

// slowRequest updates the only replica of a service with default settings, during a request that takes longer than
// the grace period. A WebSocket stays open, and other visitors are answered meanwhile. A later POST waits for the
// replacement, since the old replica would be killed with it.
func (c *domainLab) slowRequest(t *testing.T) {
	c.allowSilence(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "report", "--domain", "report.test:8000",
		"--constraint", "node.role==manager", c.witness+":1")
	defer c.miniswarm(t, "vm1", "service", "rm", "report")
	client := newDomainClient(t, "report.test", c.addr("vm3", 443), c.roots, notKept)
	eventually(t, "vm3 serves the domain", stepTimeout, func() error { _, err := client.get(); return err })
	client.upgrade(t)
	slow := make(chan error, 1)
	go func() { slow <- client.visit(t.Context(), http.MethodPost, "/slow/?18s", 2*stepTimeout) }()
	awaitStats(t, c.testCluster, "service", "report", func(s usage.ServiceStats) bool {
		return s.OpenRequests.Or(0) >= 2
	})

	c.miniswarm(t, "vm1", "service", "update", "-d", "--env-add", "VERSION=next", "report")
	other := newDomainClient(t, "report.test", c.addr("vm2", 443), c.roots, notKept)
	late := make(chan error, 1)
	go func() {
		retry.Sleep(t.Context(), 8*time.Second) // well within the drain
		late <- other.visit(t.Context(), http.MethodPost, "/slow/?25s", 2*stepTimeout)
	}()
	for len(slow) == 0 && retry.Sleep(t.Context(), 100*time.Millisecond) {
		if _, err := other.get(); err != nil && len(slow) == 0 {
			t.Fatalf("a visitor during the slow request: %v", err)
		}
	}
	if err := <-slow; err != nil {
		t.Errorf("the slow request: %v", err)
	}
	if err := <-late; err != nil {
		t.Errorf("the request during the drain: %v", err)
	}
	eventually(t, "the new version answers", stepTimeout, func() error {
		a, err := other.get()
		if err == nil && a.Version != "next" {
			err = fmt.Errorf("version %q answers", a.Version)
		}
		return err
	})
}

// failingPosts releases a version that serves its front page but fails every POST, with the default error rate limit.
func (c *domainLab) failingPosts(t *testing.T) {
	const perSecond, mostFailures = 24, 40
	c.allowSilence(t)
	c.miniswarm(t, "vm1", "service", "create", "--name", "model", "--domain", "model.test:8000", "--replicas", "4",
		"--log-driver", "none", c.witness+":1")
	defer c.miniswarm(t, "vm1", "service", "rm", "model")
	var clients []domainClient
	for _, host := range []string{"vm2", "vm3"} {
		client := newDomainClient(t, "model.test", c.addr(host, 443), c.roots, keptHTTP2)
		eventually(t, host+" serves the domain", stepTimeout, func() error { _, err := client.get(); return err })
		clients = append(clients, client)
	}

	ctx, stop := context.WithCancel(t.Context())
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer stop()
	var failures, successesInARow atomic.Int64
	visitors.Go(func() {
		for n := 0; retry.Sleep(ctx, time.Second/perSecond); n++ {
			visitors.Go(func() {
				if clients[n%len(clients)].visit(ctx, http.MethodPost, "/", stepTimeout) == nil {
					successesInARow.Add(1)
				} else {
					failures.Add(1)
					successesInARow.Store(0)
				}
			})
		}
	})
	awaitSuccesses := func() {
		successesInARow.Store(0)
		eventually(t, "requests succeed", stepTimeout, func() error {
			if n := successesInARow.Load(); n < 4*perSecond {
				return fmt.Errorf("only %d in a row", n)
			}
			return nil
		})
	}
	for _, flags := range [][]string{nil, {"--update-order", "start-first", "--update-parallelism", "2"}} {
		awaitSuccesses()
		failures.Store(0)
		out, err := c.tryMiniswarm(t, "vm1",
			slices.Concat([]string{"service", "update", "-q", "--env-add", "BROKEN=visitors"}, flags, []string{"model"})...)
		if err == nil || !strings.Contains(out+err.Error(), "paused because the new replicas answer worse") {
			t.Fatalf("%v: the update has ended with %v: %s", flags, err, out)
		}
		awaitSuccesses()
		c.miniswarm(t, "vm1", "service", "rollback", "-q", "model")
		t.Logf("%v: %d requests have failed: %v", flags, failures.Load(), err)
		if n := failures.Load(); n > mostFailures {
			t.Errorf("%v: %d requests have failed", flags, n)
		}
	}
}
