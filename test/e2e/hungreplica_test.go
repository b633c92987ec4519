package e2e

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// One of three replicas without a health check hangs, on a site that gets one request at a time.
func TestHungReplica(t *testing.T) {
	c := ownCluster(t, "hung", lab.Options{Nodes: 2})
	c.createCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--name", "shop", "--replicas", "3", "--domain", "shop.test:8000",
		"--no-healthcheck", c.witness+":1")
	site := &domainLab{testCluster: c, roots: x509.NewCertPool()}
	site.roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	site.waitServed(t, 3, "vm2")
	client := site.client(t, "vm2", keptHTTP2)
	visit := func(ctx context.Context, n int) (failed int) {
		for i := 0; i < n && retry.Sleep(ctx, 200*time.Millisecond); i++ {
			if client.visit(ctx, http.MethodGet, "/cart", 2*time.Second) != nil {
				failed++
			}
		}
		return failed
	}
	hung := c.replicas(t, "shop")[0]
	signal := func(name string) {
		if err := c.engine(hung.host).ContainerKill(t.Context(), hung.id, name); err != nil {
			t.Fatal(err)
		}
	}
	name := strings.TrimSuffix(strings.TrimPrefix(hung.name, "/"), "."+hung.task) + " on " + hung.host
	awaitDoctor := func(named bool) {
		eventually(t, fmt.Sprintf("doctor names %s: %v", name, named), stepTimeout, func() error {
			visit(t.Context(), 10)
			out, err := c.tryMiniswarm(t, "vm1", "doctor")
			if text := fmt.Sprint(out, err); strings.Contains(text, "requests to "+name+" hang") != named {
				return errors.New(text)
			}
			return nil
		})
	}

	signal("STOP")
	failed := visit(t.Context(), 60)
	t.Logf("%d of 60 requests failed", failed)
	if failed > 8 {
		t.Fatal("the hung replica gets more than trials")
	}
	awaitDoctor(true)
	signal("CONT")
	awaitDoctor(false)
	site.waitServed(t, 3, "vm2")

	// The error rate limit still detects a version that hangs beside old replicas.
	ctx, stop := context.WithCancel(t.Context())
	var visitor sync.WaitGroup
	defer visitor.Wait()
	defer stop()
	visitor.Go(func() { visit(ctx, 1000) })
	out, err := c.tryMiniswarm(t, "vm1", "service", "update", "-q", "--env-add", "HANGS=/cart", "--update-monitor", "25s",
		"--update-max-error-rate", "2%", "--update-failure-action", "rollback", "shop")
	if err == nil || !strings.Contains(out+err.Error(), "rolled back because the new replicas answer worse") {
		t.Fatalf("the update has ended with %v: %s", err, out)
	}
}
