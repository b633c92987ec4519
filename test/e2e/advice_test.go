package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// The simulator and the rules of the diagnosis could be wrong together, so this follows the advice with a real server.
// The node has the machine's cores, at least two, so no other test runs beside it.
func TestAdviceComesTrueOnRealEngines(t *testing.T) {
	c := soleCluster(t, "advice", lab.Options{Nodes: 1})
	c.createCluster(t)
	c.pushStandIns(t, "python:3.13-slim")
	var cores int
	awaitStats(t, c, "node", "vm1", func(s usage.NodeStats) bool { cores = int(s.CPUs.Or(0)); return cores >= 2 })
	for _, k := range []struct {
		name, flags, path string
		replicas, users   int
		think             time.Duration
		// kept lets the users keep their connections. grown is the number of replicas once they are open.
		kept  bool
		grown int
		// The diagnosis has the code, and says something.
		code, says string
		// follow is what the user does next, "" to reconnect. helps is its expected effect.
		follow string
		helps  bool
	}{
		{name: "unused", path: "worker/50", replicas: 4, users: 60, kept: true, grown: 12,
			code: "uneven", says: "make clients reconnect", helps: true},
		{name: "workers", path: "worker/50", replicas: 2, users: 30,
			code: "waiting", says: "only if each has too few workers", follow: "scale workers=4", helps: true},
		{name: "dependency", path: "dependency/500", replicas: 2, users: 30, kept: true,
			code: "waiting", says: "such as a database", follow: "scale dependency=4"},
		{name: "interpreter", path: "python/30", replicas: 1, users: 8,
			code: "single-threaded", says: "add replicas, for example 2 in all", follow: "scale interpreter=2", helps: true},
		{name: "one-core", path: "hash/20", replicas: 1, users: 150, think: 3 * time.Second, kept: true,
			code: "idle", says: "keeps up", follow: "scale one-core=2"},
		{name: "limited", flags: "--limit-cpu 0.25", path: "hash/20", replicas: 2, users: 16,
			code: "throttled", says: "raise it with --limit-cpu", follow: "update --limit-cpu 0.5 limited", helps: true},
		{name: "full", path: "hash/50", replicas: 2, users: 8 * cores,
			code: "nodes-full", says: "more replicas will not help", follow: "scale full=4"},
		{name: "quiet", path: "python/5", replicas: 4, users: 120, think: 3 * time.Second, kept: true,
			code: "idle", says: "keeps up", follow: "scale quiet=12"},
	} {
		t.Run(k.name, func(t *testing.T) {
			c.typed(t, fmt.Sprintf("service create --init -p 80:8000 --name %s --replicas %d %s", k.name, k.replicas, k.flags),
				c.Registry()+"/python:3.13-slim", "python3", "-c", readFile(t, "testdata/advice/server.py"))
			defer c.typed(t, "service rm "+k.name)
			url := "http://" + c.addr("vm1", 80) + "/" + k.path
			eventually(t, "the server answers", stepTimeout, func() error { return fetch(t.Context(), newConnections, url) })

			users := startClients(t, url, k.users, k.think, k.kept)
			if k.grown > 0 {
				awaitStats(t, c, "service", k.name, func(s usage.ServiceStats) bool {
					return s.OpenConnections.Or(0) >= float64(k.users)
				})
				c.typed(t, fmt.Sprintf("service scale %s=%d", k.name, k.grown))
			}
			before := users.measure(t, diagnosisLag+5*time.Second)
			verdict := c.typed(t, "service stats --format", "{{.Verdict}}: {{.Verdict.Text}}; {{.Verdict.Advice}}", k.name)
			users.stop()
			if k.follow != "" {
				c.typed(t, "service "+k.follow)
			}
			users = startClients(t, url, k.users, k.think, k.kept)
			after := users.measure(t, diagnosisLag)
			users.stop()

			t.Logf("%s\n%q: %s become %s", strings.TrimSpace(verdict), k.follow, before, after)
			if !strings.HasPrefix(verdict, k.code+":") || !strings.Contains(verdict, k.says) {
				t.Errorf("want %s: ...%s...", k.code, k.says)
			}
			if helped := after.rate >= 1.1*before.rate || after.latency <= before.latency*2/3; helped != k.helps {
				t.Errorf("it has helped: %t, want %t", helped, k.helps)
			}
		})
	}
}

// pace is what clients have measured.
type pace struct {
	rate    float64
	latency time.Duration
}

func (p pace) String() string {
	return fmt.Sprintf("%.1f/s in %s", p.rate, p.latency.Round(time.Millisecond))
}

// clients are users who wait for each response.
type clients struct {
	stop func()

	mu       sync.Mutex
	answered int
	waited   time.Duration
}

// No new seeds: the pauses only keep the users from arriving together.
func startClients(t *testing.T, url string, users int, think time.Duration, kept bool) *clients {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	c := &clients{stop: func() { cancel(); all.Wait() }}
	t.Cleanup(c.stop)
	for user := range users {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: !kept}}
		r := rand.New(rand.NewPCG(uint64(user), 0))
		all.Go(func() {
			defer client.CloseIdleConnections()
			for ctx.Err() == nil {
				retry.Sleep(ctx, time.Duration(2*r.Float64()*float64(think)))
				began := time.Now()
				if err := fetch(ctx, client, url); err != nil && ctx.Err() == nil {
					t.Errorf("a request has failed: %v", err)
					return
				}
				c.mu.Lock()
				c.answered, c.waited = c.answered+1, c.waited+time.Since(began)
				c.mu.Unlock()
			}
		})
	}
	return c
}

// measure waits for a time, and returns the pace of its last ten seconds.
func (c *clients) measure(t *testing.T, span time.Duration) pace {
	const last = 10 * time.Second
	retry.Sleep(t.Context(), span-last)
	c.mu.Lock()
	c.answered, c.waited = 0, 0
	c.mu.Unlock()
	retry.Sleep(t.Context(), last)
	c.mu.Lock()
	defer c.mu.Unlock()
	return pace{float64(c.answered) / last.Seconds(), c.waited / time.Duration(max(1, c.answered))}
}
