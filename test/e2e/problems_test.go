package e2e

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// breakSiteAndUpdate leaves service site, whose domain fails the requests of a visitor, and service api, whose update
// is rolled back. The visitor leaves when the test ends.
func (c *testCluster) breakSiteAndUpdate(t *testing.T, host string) {
	on := "node.hostname==" + host
	c.miniswarm(t, host, "service", "create", "-d", "--name", "site", "--constraint", on, "--domain", "site.test:8000",
		"-e", "BROKEN=1", c.witness+":1")
	c.miniswarm(t, host, "service", "create", "-d", "--name", "api", "--constraint", on,
		"--update-failure-action", "rollback", c.witness+":1")
	c.waitRunning(t, "api", 1)
	c.miniswarm(t, host, "service", "update", "-d", "--args", "exit 4", "api")

	roots := x509.NewCertPool()
	eventually(t, "the cluster has a CA", stepTimeout, func() error {
		root, err := c.tryMiniswarm(t, host, "domain", "ca")
		if err == nil && !roots.AppendCertsFromPEM([]byte(root)) {
			err = errors.New("no certificate")
		}
		return err
	})
	client := newDomainClient(t, "site.test", c.addr(host, 443), roots, keptHTTP1)
	var visitor sync.WaitGroup
	t.Cleanup(visitor.Wait)
	visitor.Go(func() {
		for retry.Sleep(t.Context(), 200*time.Millisecond) {
			_, _ = client.get() // they are meant to fail
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	update := c.run(ctx, t, host, nil, "service", "update", "-q", "--env-add", "VERSION=2", "site")
	expectParts(t, fmt.Sprint(update), "its replicas have failed", "miniswarm.update.max-error-rate")
}

// expectOneList waits until the receiver has heard of every problem of a service on the page, and top and doctor name
// them too. The problems must include those that contain the texts.
func (c *testCluster) expectOneList(t *testing.T, host string, r *receiver, texts ...string) {
	page := c.startUI(t, host)
	// Numbers change between two looks, and top breaks lines and shortens long ones.
	beginning := func(text string) string { return strings.Join(strings.Fields(text)[:2], " ") }
	eventually(t, "all name the same problems", 2*time.Minute, func() error {
		load, err := askUI(t, page+"api/load", "")
		if err != nil {
			return err
		}
		top := c.miniswarm(t, host, "top", "--once")
		doctor := fmt.Sprint(c.tryMiniswarm(t, host, "doctor"))
		r.mu.Lock()
		defer r.mu.Unlock()
		shown := map[string]string{
			"the page": load.Get("problems.#.text").String(), "top": top, "doctor": doctor,
			"the receiver": fmt.Sprint(r.messages),
		}
		wanted := append([]string{}, texts...)
		for _, p := range load.Get(`problems.#(about.kind=="service")#.text`).Array() {
			wanted = append(wanted, beginning(p.String()))
		}
		for who, text := range shown {
			for _, want := range wanted {
				if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
					return fmt.Errorf("%s lacks %q: %s", who, want, text)
				}
			}
		}
		t.Log("\n" + top + doctor)
		return nil
	})
}
