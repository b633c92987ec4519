package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Tests run on the network cloud, unless they need one segment, or networkVariable names the other.
const (
	cloud, lan      = "cloud", "lan"
	networkVariable = "MINISWARM_E2E_NETWORK"
)

// pool holds the clusters that tests use one after the other. Tests run side by side (go test -parallel), so the pool
// has as many clusters as tests that need one at the same time.
var pool struct {
	mu   sync.Mutex
	made int
	idle []*testCluster
}

// sharedCluster lends a test a cluster of the pool: vm1 is its manager, vm2 and vm3 are workers, and vm4 belongs to no
// cluster. When the test ends, the cluster must be as it was before. A cluster that cannot be restored is removed.
func sharedCluster(t *testing.T) *testCluster {
	t.Helper()
	needLab(t)
	t.Parallel()
	pool.mu.Lock()
	var c *testCluster
	if n := len(pool.idle); n > 0 {
		c, pool.idle = pool.idle[n-1], pool.idle[:n-1]
	} else {
		pool.made++
	}
	name := fmt.Sprint("shared", pool.made)
	pool.mu.Unlock()
	if c == nil {
		start := time.Now()
		var err error
		if c, err = up(t.Context(), name, lab.Options{Nodes: 4}, "witness", "prime", "jobs"); err != nil {
			t.Fatal(err)
		}
		c.managers, c.workers, c.spare = []string{"vm1"}, []string{"vm2", "vm3"}, []string{"vm4"}
		t.Cleanup(func() { returnToPool(t, c) })
		c.createCluster(t)
		if c.clean, err = c.lastingState(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Logf("lab, images and cluster: %.1f s", time.Since(start).Seconds())
		return c
	}
	t.Cleanup(func() { returnToPool(t, c) })
	return c
}

// returnToPool restores a cluster after a test and checks that nothing of the test is left.
func returnToPool(t *testing.T, c *testCluster) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	showed := t.Failed()
	if showed {
		c.showLogs(t)
	}
	if err := errors.Join(c.restore(ctx), c.checkClean(ctx), c.checkUndamaged()); err != nil {
		if !showed {
			c.showLogs(t)
		}
		t.Errorf("restore the cluster after %s: %v", t.Name(), err)
		if err := c.Down(ctx); err != nil {
			t.Error(err)
		}
		return
	}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.idle = append(pool.idle, c)
}

// removePool removes the clusters of the pool when all tests have ended.
func removePool() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var errs []error
	for _, c := range pool.idle {
		errs = append(errs, c.Down(ctx))
	}
	return errors.Join(errs...)
}

// ownCluster gives a test a lab of its own, which is removed when the test ends. The test creates the cluster itself,
// unless opts.Cluster is set. The first opts.Managers hosts (by default vm1) count as managers, the others as workers.
func ownCluster(t *testing.T, name string, opts lab.Options) *testCluster {
	t.Helper()
	needLab(t)
	t.Parallel()
	return soleCluster(t, name, opts, "witness")
}

// soleCluster is like ownCluster, for a test beside which no other may run.
func soleCluster(t *testing.T, name string, opts lab.Options, programs ...string) *testCluster {
	t.Helper()
	needLab(t)
	c, err := up(t.Context(), name, opts, programs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.checkUndamaged(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			c.showLogs(t)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := c.Down(ctx); err != nil {
			t.Error(err)
		}
	})
	return c
}

// needLab skips a test unless tests on real hosts were asked for.
func needLab(t *testing.T) {
	t.Helper()
	if os.Getenv(lab.TestVariable) != "1" {
		t.Skipf("set %s=1 to run tests on real hosts", lab.TestVariable)
	}
}

// labsMade numbers the labs, so that two tests that choose the same name can run side by side.
var labsMade atomic.Int64

// up starts a lab and puts the images of the programs on its hosts.
func up(ctx context.Context, name string, opts lab.Options, programs ...string) (*testCluster, error) {
	dir, err := builtOnce()
	if err != nil {
		return nil, err
	}
	opts.Name = fmt.Sprintf("%s%d-%s", labPrefix(dir), labsMade.Add(1), name)
	opts.Ephemeral, opts.MiniswarmBinary = true, cmp.Or(opts.MiniswarmBinary, filepath.Join(dir, "miniswarm"))
	opts.Engine = cmp.Or(opts.Engine, os.Getenv(lab.EngineVariable))
	opts.Network = cmp.Or(opts.Network, os.Getenv(networkVariable), cloud)
	opts.EngineEnv = lab.TestEngineEnv()
	var progress strings.Builder
	l, err := lab.Up(ctx, opts, &progress)
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, progress.String())
	}
	c := &testCluster{Lab: l, binary: opts.MiniswarmBinary, read: map[string]int64{}}
	c.prime, c.witness = l.Registry()+"/prime", l.Registry()+"/witness"
	if c.hosts, err = l.Hosts(); err != nil {
		return nil, errors.Join(err, l.Down(ctx))
	}
	for _, h := range c.hosts {
		if h.Manager {
			c.managers = append(c.managers, h.Name)
		} else {
			c.workers = append(c.workers, h.Name)
		}
	}
	if err := c.provideImages(ctx, dir, programs); err != nil {
		return nil, errors.Join(err, l.Down(ctx))
	}
	return c, nil
}
