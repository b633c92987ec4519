package e2e

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/retry"
	"github.com/miniswarm/miniswarm/internal/usage"
)

// badAnswers updates the only replica of a service, so that no old one is left to compare with.
func (c *domainLab) badAnswers(t *testing.T) {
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

	// The update ends with the judgement, long before its monitor period.
	out, err := c.tryMiniswarm(t, "vm1", "service", "update", "-q", "--env-add", "BROKEN=1", "--update-monitor", "1m",
		"till")
	if err == nil || !strings.Contains(out+err.Error(), "rolled back because the new replicas answer worse") {
		t.Fatalf("the update has ended with %v: %s", err, out)
	}
	client := newDomainClient(t, "till.test", c.addr("vm1", 443), c.roots, notKept)
	eventually(t, "the old version answers", stepTimeout, func() error { _, err := client.get(); return err })
}
