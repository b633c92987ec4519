package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// diagnosisLag is the time within which the diagnosis follows a change (docs/monitoring.md). Before that, "idle" may be
// the diagnosis from before the load, and proves nothing.
const diagnosisLag = 15 * time.Second

// situation is a service under some load, and its expected bottleneck.
type situation struct{ what, service, bottleneck string }

// Each bottleneck is staged with real programs. A host has little more than one core, so that one thread does not fill
// it and two do. The test needs that core, so no other runs beside it.
func TestBottlenecks(t *testing.T) {
	c := soleCluster(t, "verdicts", lab.Options{Nodes: 2, CPUs: 1.2}, "witness", "prime")
	c.createCluster(t)
	c.preferContainers(t)
	words := strings.NewReplacer("WITNESS", c.witness+":1", "PRIME", c.prime+":1", "ON ", "--constraint node.hostname==")
	run := func(t *testing.T, line string) string {
		t.Helper()
		return c.miniswarm(t, "vm1", strings.Fields(words.Replace(line))...)
	}
	create := func(t *testing.T, line string) { t.Helper(); run(t, "service create -d --name "+line) }
	// url waits for the replicas of a service, and returns its address.
	url := func(t *testing.T, service string, replicas, port int) string {
		t.Helper()
		c.waitRunning(t, service, replicas)
		base := "http://" + c.addr("vm1", port)
		eventually(t, service+" answers", stepTimeout, func() error {
			return fetch(t.Context(), newConnections, base+"/healthz")
		})
		return base
	}
	// The demo's users keep their connections, and wait 1 to 5 s between requests.
	demoUsers := func(t *testing.T, replicas int) {
		startLoadTest(t, loadgen.Config{Targets: []string{url(t, "story", replicas, 80)}, Users: 120, SpawnRate: 120})
	}
	const heavy = "/primes?start=1&end=1000000"
	var table strings.Builder
	rows := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	defer func() { rows.Flush(); t.Log("\n" + table.String()) }()

	t.Run("little processor time", func(t *testing.T) {
		create(t, "story --replicas 4 -p 80:8000 PRIME")
		create(t, "limited --limit-cpu 0.05 -p 81:8000 PRIME")
		create(t, "overrun --limit-cpu 0.05 -p 89:8000 PRIME")
		create(t, "grown --limit-cpu 0.1 -p 82:8000 PRIME")
		create(t, "slow -p 83:8000 WITNESS")
		create(t, "slowkept -p 84:8000 WITNESS")
		create(t, "quick ON vm2 -p 85:8000 -p 86:8001 WITNESS")
		create(t, "leaking --limit-memory 128M WITNESS leak 114")
		create(t, "stopped --replicas 0 WITNESS")
		keepAsking(t, url(t, "grown", 1, 82)+heavy, 4, keptConnections, 0)
		awaitStats(t, c, "service", "grown", func(s usage.ServiceStats) bool { return s.OpenConnections.Or(0) >= 4 })
		run(t, "service scale -d grown=2")
		demoUsers(t, 4)
		keepAsking(t, url(t, "limited", 1, 81)+heavy, 2, newConnections, 0)
		startLoadTest(t, loadgen.Config{Targets: []string{url(t, "overrun", 1, 89)}, Users: 300, SpawnRate: 50})
		keepAsking(t, url(t, "slow", 1, 83)+"/slow/", 20, newConnections, 0)
		keepAsking(t, url(t, "slowkept", 1, 84)+"/slow/", 20, keptConnections, 0)
		keepAsking(t, url(t, "quick", 1, 85), 1, newConnections, 50*time.Millisecond)
		dialOpenAll(t, 20, c.addr("vm1", 86))
		c.expectBottlenecks(t, rows,
			situation{"the story's users, 4 replicas", "story", "idle"},
			situation{"more requests than its limit allows", "limited", "throttled"},
			situation{"scaled up while clients keep their connections", "grown", "uneven"},
			situation{"answers take a second", "slow", "waiting"},
			situation{"the same on kept connections", "slowkept", "waiting"},
			situation{"an unused pool and quick requests", "quick", "idle"},
			situation{"91 % of its memory limit", "leaking", "memory"},
			situation{"no replica", "stopped", "unknown"})
		c.expectScaleWarning(t, "story=12", "")
		c.expectScaleWarning(t, "limited=2", "")
		c.expectOutput(t, "A request to quick costs", "simulate", "--from-cluster", "--rate", "quick=10")
		out, err := c.tryMiniswarm(t, "vm1", "simulate", "--from-cluster", "--users", "overrun=2000")
		if err == nil || !strings.Contains(fmt.Sprint(out, err), "unknown how many overrun has served") {
			t.Errorf("waiting requests count as served (%v):\n%s", err, out)
		}
		run(t, "service rm limited overrun grown slow slowkept leaking stopped")
	})
	t.Run("more replicas", func(t *testing.T) {
		run(t, "service scale -d story=12")
		demoUsers(t, 12)
		c.expectBottlenecks(t, rows, situation{"the story's users, 12 replicas", "story", "idle"})
		run(t, "service rm story")
	})
	// Beside the story's replicas, the leader and the test's commands, one thread would fill its host.
	t.Run("one core", func(t *testing.T) {
		create(t, "single ON vm2 -e GOMAXPROCS=1 -p 87:8000 PRIME")
		keepAsking(t, url(t, "single", 1, 87)+heavy, 4, newConnections, 0)
		c.expectBottlenecks(t, rows, situation{"a server with one thread", "single", "single-threaded"})
		c.expectScaleWarning(t, "single=2", "")
		run(t, "service rm single")
	})
	t.Run("a full node", func(t *testing.T) {
		create(t, "primes ON vm2 --replicas 4 -p 88:8000 PRIME")
		keepAsking(t, url(t, "primes", 4, 88)+heavy, 40, keptConnections, 0)
		keepAsking(t, url(t, "quick", 1, 85), 1, newConnections, 200*time.Millisecond)
		c.expectBottlenecks(t, rows,
			situation{"40 users who do not wait", "primes", "nodes-full"},
			situation{"a quiet service on that node", "quick", "idle"})
		c.expectScaleWarning(t, "primes=12", "nodes-full")
		c.expectOutput(t, "vm2: the CPUs are saturated", "top")
		c.expectOutput(t, "more replicas will not help", "service", "stats")
		t.Log("\n" + run(t, "top") + run(t, "service stats"))
	})
}

// expectBottlenecks waits until all services have their bottlenecks at the same time, and writes a row for each.
func (c *testCluster) expectBottlenecks(t *testing.T, rows io.Writer, all ...situation) {
	t.Helper()
	began := time.Now()
	args := []string{"service", "stats", "--format", "{{.Name}} {{.Verdict}} {{.Verdict.Text}}; {{.Verdict.Advice}}"}
	for _, s := range all {
		args = append(args, s.service)
	}
	var table string
	defer func() { fmt.Fprint(rows, table) }()
	eventually(t, "the verdicts", stepTimeout, func() error {
		if time.Since(began) < diagnosisLag {
			return errors.New("the load is too new")
		}
		out, err := c.tryMiniswarm(t, "vm1", args...)
		table = ""
		for _, s := range all {
			code, sentence, _ := strings.Cut(between("\n"+out+"\n", "\n"+s.service+" ", "\n"), " ")
			table += fmt.Sprintf("%s\t%s\t%s\n", s.what, code, strings.TrimSuffix(sentence, "; "))
			if code != s.bottleneck {
				err = errors.Join(err, fmt.Errorf("%s: want %s, got %s: %s", s.what, s.bottleneck, code, sentence))
			}
		}
		return err
	})
}

// expectScaleWarning checks for which bottleneck a dry run of "service scale" warns, "" for none.
func (c *testCluster) expectScaleWarning(t *testing.T, scale, bottleneck string) {
	t.Helper()
	out, err := c.Output(t.Context(), "vm1", "sh", "-c", `"$0" service scale --dry-run "$1" 2>&1`, c.binary, scale)
	if got := between(out, " faster (", ")"); err != nil || got != bottleneck {
		t.Errorf("service scale %s: want a warning for %q, got (%v):\n%s", scale, bottleneck, err, out)
	}
}

// keptConnections has a connection for each user.
var keptConnections = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

// keepAsking lets users request a URL until the test ends.
func keepAsking(t *testing.T, url string, users int, client *http.Client, pause time.Duration) {
	var all sync.WaitGroup
	t.Cleanup(func() { all.Wait(); client.CloseIdleConnections() })
	for range users {
		all.Go(func() {
			for ctx := t.Context(); ctx.Err() == nil; time.Sleep(pause) {
				if fetch(ctx, client, url) != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
}

func fetch(ctx context.Context, client *http.Client, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
