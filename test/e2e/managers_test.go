package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Managers fail in several ways. Acknowledged writes remain (I1), containers keep running without their manager, and a
// minority changes nothing but still serves requests (I13).
func TestManagers(t *testing.T) {
	c := ownCluster(t, "managers", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	ctx := t.Context()
	c.waitAllReady(t)
	c.miniswarm(t, "vm2", "service", "create", "--detach", "--name", "w", "--replicas", "6", "--publish", "8080:8000",
		"--publish", "8081:8001", c.witness+":1")
	old := c.waitRunning(t, "w", 6)
	c.waitRouted(t, old, 8080, c.managers...)
	kept := dialOpenAll(t, 6, c.addr("vm1", 8081), c.addr("vm2", 8081), c.addr("vm3", 8081))
	ledger := &writeLog{c: c}

	t.Run("the leader's daemon is killed", func(t *testing.T) {
		c.allowSilence(t)
		leader := c.currentLeader(t)
		p := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080), c.addr("vm3", 8080))
		w := ledger.write(t, c.others(leader)...)
		w.acknowledged(t, 20)
		must(t, c.KillDaemon(ctx, leader))
		took := w.next(t, time.Now())
		t.Logf("leader killed -> no writes for %.2f s", took.Seconds())
		w.stop()
		if now := c.currentLeader(t); now == leader {
			t.Errorf("%s is still the leader, but its daemon is off", now)
		}
		ledger.check(t, c.others(leader)...)
		expectSameContainers(t, old, c.replicas(t, "w"))
		must(t, c.StartDaemon(ctx, leader))
		c.waitReachable(t, 3)
		ledger.check(t, leader)
		expectSameContainers(t, old, c.waitRunning(t, "w", 6))
		if err := kept.checkAlive(); err != nil {
			t.Error(err)
		}
		p.expectNoFailures(t, "while the leader's daemon was off")
	})

	t.Run("all daemons are killed", func(t *testing.T) {
		c.allowSilence(t)
		w := ledger.write(t, "vm1", "vm2", "vm3")
		w.acknowledged(t, 20)
		p := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080), c.addr("vm3", 8080))
		onAll(t, c.managers, func(host string) error { return c.KillDaemon(ctx, host) })
		w.stop()
		if err := kept.checkAlive(); err != nil {
			t.Errorf("open connections while all daemons are off: %v", err)
		}
		onAll(t, c.managers, func(host string) error { return c.StartDaemon(ctx, host) })
		c.waitReconnected(t, c.managers...)
		c.waitAllReady(t)
		c.waitReachable(t, 3)
		ledger.check(t, c.managers...)
		expectSameContainers(t, old, c.waitRunning(t, "w", 6))
		if err := kept.checkAlive(); err != nil {
			t.Errorf("open connections after all daemons came back: %v", err)
		}
		p.expectNoFailures(t, "while all daemons were off")
	})

	t.Run("a follower is cut off", func(t *testing.T) {
		c.testIsolatedManager(t, ledger, c.others(c.currentLeader(t))[0])
	})
	t.Run("the leader is cut off", func(t *testing.T) { c.testIsolatedManager(t, ledger, c.currentLeader(t)) })

	t.Run("the leader loses power", func(t *testing.T) {
		leader := c.currentLeader(t)
		rest := c.others(leader)
		before := c.waitRunning(t, "w", 6)
		p := startProbe(t, c.addr(rest[0], 8080), c.addr(rest[1], 8080))
		w := ledger.write(t, rest...)
		w.acknowledged(t, 20)
		failing := time.Now()
		must(t, c.Fail(ctx, leader))
		lost := time.Now()
		took := w.next(t, lost)
		t.Logf("leader lost power -> no writes for %.2f s", took.Seconds())
		now := c.waitRunningElsewhere(t, "w", 6, leader)
		t.Logf("leader lost power -> its replicas replaced on the other nodes: %.1f s", time.Since(lost).Seconds())
		w.stop()
		expectSameContainers(t, replicasOn(before, rest...), now)
		p.expectRecovered(t, "clients of the other nodes", failing)
		ledger.check(t, rest...)
		must(t, c.Start(ctx, leader))
		c.waitAllReady(t)
		c.waitReachable(t, 3)
		ledger.check(t, leader)
		expectSameContainers(t, now, c.waitRunning(t, "w", 6))
		eventually(t, "every container has a task", stepTimeout, func() error { return c.checkContainers(ctx) })
	})

	t.Run("two of three managers lose power", func(t *testing.T) {
		leader := c.currentLeader(t)
		rest := c.others(leader)
		mine := replicasOn(c.waitRunning(t, "w", 6), rest[0])
		onAll(t, []string{leader, rest[1]}, func(host string) error { return c.Fail(ctx, host) })
		if err := ledger.tryWrite(ctx, rest[0]); err == nil {
			t.Errorf("%s alone acknowledged a write", rest[0])
		} else {
			t.Logf("a write without a majority: %v", err)
		}
		if len(mine) > 0 {
			eventually(t, "the remaining node serves with its own replicas", stepTimeout, func() error {
				return askAllReplicas(byShortID(mine), 6, func() (response, error) {
					return ask(ctx, c.addr(rest[0], 8080))
				}, "")
			})
		}
		onAll(t, []string{leader, rest[1]}, func(host string) error { return c.Start(ctx, host) })
		c.waitAllReady(t)
		ledger.check(t, c.managers...)
		expectSameContainers(t, mine, c.waitRunning(t, "w", 6))
		w := ledger.write(t, rest[0])
		w.acknowledged(t, 5)
		w.stop()
	})
}

// testIsolatedManager cuts one manager off. That manager acknowledges no write, and its containers keep serving, while
// the other managers accept writes. When it is connected again it catches up.
func (c *testCluster) testIsolatedManager(t *testing.T, ledger *writeLog, host string) {
	ctx := t.Context()
	before := c.waitRunning(t, "w", 6)
	rest := c.others(host)
	must(t, c.Cut(ctx, host))
	lost := time.Now()
	w := ledger.write(t, rest...)
	took := w.next(t, lost)
	t.Logf("%s cut off -> no writes for %.2f s", host, took.Seconds())
	w.acknowledged(t, 20)
	w.stop()
	if err := ledger.tryWrite(ctx, host); err == nil {
		t.Errorf("%s acknowledged a write without a majority", host)
	} else {
		t.Logf("a write to the manager that is cut off: %v", err)
	}
	mine := replicasOn(before, host)
	c.expectLocalReplicas(t, host, mine)
	eventually(t, "replacements of its replicas run on the other nodes", stepTimeout, func() error {
		all, err := c.tryReplicas(ctx, "w")
		if n := len(replicasOn(all, rest...)); err != nil || n != 6 {
			return fmt.Errorf("%d replicas on the other nodes: %w", n, err)
		}
		expectSameContainers(t, before, all)
		return nil
	})
	ledger.check(t, rest...)
	must(t, c.Heal(ctx, host))
	c.waitAllReady(t)
	c.waitReachable(t, 3)
	ledger.check(t, c.managers...)
	c.waitRunning(t, "w", 6)
	eventually(t, "every container has a task", stepTimeout, func() error { return c.checkContainers(ctx) })
	// Spread the replicas again, because the next subtest needs them on every host.
	c.miniswarm(t, rest[0], "service", "update", "--force", "--update-parallelism", "0",
		"--update-monitor", "1s", "w")
	c.waitRunning(t, "w", 6)
}

// onAll calls do for several hosts at the same time.
func onAll(t *testing.T, hosts []string, do func(string) error) {
	t.Helper()
	errs := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { errs[i] = do(h) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func (c *testCluster) others(host string) []string {
	return slices.DeleteFunc(slices.Clone(c.managers), func(m string) bool { return m == host })
}

// currentLeader waits until the running managers agree on a leader, and returns its host.
func (c *testCluster) currentLeader(t *testing.T) string {
	t.Helper()
	var leader string
	eventually(t, "the managers agree on a leader", stepTimeout, func() error {
		leader = ""
		for _, m := range c.managers {
			if h, err := c.Host(m); err != nil || !h.Daemon || h.Cut || len(h.Faults) > 0 {
				continue
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			nodes, err := c.swarm(m).NodeList(ctx, swarm.NodeListOptions{})
			cancel()
			if err != nil {
				return err
			}
			for _, n := range nodes {
				if n.ManagerStatus != nil && n.ManagerStatus.Leader {
					if leader != "" && leader != n.Description.Hostname {
						return fmt.Errorf("managers name two leaders, %s and %s", leader, n.Description.Hostname)
					}
					leader = n.Description.Hostname
				}
			}
		}
		if leader == "" {
			return errors.New("no manager names a leader")
		}
		return nil
	})
	return leader
}

// waitReachable waits until the list of nodes has this many reachable managers.
func (c *testCluster) waitReachable(t *testing.T, want int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d managers are reachable", want), stepTimeout, func() error {
		nodes, err := c.swarm(c.leader()).NodeList(t.Context(), swarm.NodeListOptions{})
		n := 0
		for _, node := range nodes {
			if node.ManagerStatus != nil && node.ManagerStatus.Reachability == swarm.ReachabilityReachable {
				n++
			}
		}
		if err != nil || n != want {
			return fmt.Errorf("%d are reachable: %w", n, err)
		}
		return nil
	})
}

// writeLog writes to the cluster and remembers which writes were acknowledged. The cluster must never lose these.
type writeLog struct {
	c *testCluster

	mu    sync.Mutex
	asked int
	acked map[string]string // id to name
}

// tryWrite creates one object through a manager.
func (l *writeLog) tryWrite(ctx context.Context, host string) error {
	l.mu.Lock()
	l.asked++
	name := fmt.Sprintf("write-%d", l.asked)
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	api := l.c.swarm(host)
	defer api.Close()
	resp, err := api.ConfigCreate(ctx, swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}, Data: []byte(name)})
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.acked == nil {
		l.acked = map[string]string{}
	}
	l.acked[resp.ID] = name
	return nil
}

// check fails the test if one of the managers lacks an acknowledged write.
func (l *writeLog) check(t *testing.T, hosts ...string) {
	t.Helper()
	l.mu.Lock()
	want := map[string]string{}
	for id, name := range l.acked {
		want[id] = name
	}
	l.mu.Unlock()
	for _, host := range hosts {
		var have []swarm.Config
		eventually(t, host+" lists the configs", stepTimeout, func() (err error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			have, err = l.c.swarm(host).ConfigList(ctx, swarm.ConfigListOptions{})
			return err
		})
		got := map[string]string{}
		for _, one := range have {
			got[one.ID] = string(one.Spec.Data)
		}
		lost := 0
		for id, name := range want {
			if got[id] != name {
				lost++
			}
		}
		if lost > 0 {
			t.Errorf("%d of %d acknowledged writes are missing on %s", lost, len(want), host)
		}
	}
}

// writer writes up to 25 times a second through some managers in turn.
type writer struct {
	cancel context.CancelFunc
	ended  chan struct{}

	started time.Time

	mu   sync.Mutex
	acks []acknowledged
	errs []error
}

type acknowledged struct{ begun, ended time.Time }

func (l *writeLog) write(t *testing.T, hosts ...string) *writer {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	w := &writer{cancel: cancel, ended: make(chan struct{}), started: time.Now()}
	go func() {
		defer close(w.ended)
		for n := 0; ctx.Err() == nil; n++ {
			at := time.Now()
			err := l.tryWrite(ctx, hosts[n%len(hosts)])
			w.mu.Lock()
			if err == nil {
				w.acks = append(w.acks, acknowledged{at, time.Now()})
			} else if ctx.Err() == nil {
				w.errs = append(w.errs, err)
			}
			w.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-time.After(40 * time.Millisecond):
			}
		}
	}()
	t.Cleanup(w.stop)
	return w
}

func (w *writer) stop() { w.cancel(); <-w.ended }

// acknowledged waits until n writes are acknowledged.
func (w *writer) acknowledged(t *testing.T, n int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d writes are acknowledged", n), stepTimeout, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acks) < n {
			return fmt.Errorf("%d; errors: %v", len(w.acks), errors.Join(w.errs...))
		}
		return nil
	})
}

// next waits until a write that began after lost is acknowledged. It returns the longest time between two
// acknowledgements: the longest time in which the cluster accepted no write.
func (w *writer) next(t *testing.T, lost time.Time) time.Duration {
	t.Helper()
	eventually(t, "a write is acknowledged", stepTimeout, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acks) == 0 || w.acks[len(w.acks)-1].begun.Before(lost) {
			return fmt.Errorf("none; errors: %v", errors.Join(w.errs...))
		}
		return nil
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, last := time.Duration(0), w.started
	for _, a := range w.acks {
		longest, last = max(longest, a.ended.Sub(last)), a.ended
	}
	return longest
}
