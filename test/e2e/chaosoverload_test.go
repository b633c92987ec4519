package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// This file has the events that bring the hosts to their limits of CPU time, disk and memory.

const (
	overloadUsers = 1000
	// overloadCPUs lets the users saturate the hosts, but not the machine, on which other labs run too.
	overloadCPUs = 0.25
)

// overload sends users who never pause.
func (c *chaos) overload(ctx context.Context, e chaosEvent) error {
	url := map[string]string{"site": chaosSiteURL, "prime": "http://prime:8080/primes?start=1&end=50000"}[e.args[0]]
	var (
		users     sync.WaitGroup
		responses atomic.Int64
	)
	load, stop := context.WithCancel(ctx)
	visit := func(turn int) {
		browser := &http.Client{Transport: c.access.forVisitor(turn).transport()}
		defer browser.CloseIdleConnections()
		for load.Err() == nil {
			if _, err := fetchBody(load, browser, http.MethodGet, url, nil); err != nil {
				retry.Sleep(load, time.Second)
			} else {
				responses.Add(1)
			}
		}
	}
	starve := func(ctx context.Context, host string) error { return c.Starve(ctx, host, overloadCPUs) }
	err := c.slowDown(ctx, e, chaosHosts, starve, func() {
		for turn := range overloadUsers {
			users.Go(func() { visit(turn) })
		}
	})
	stop()
	users.Wait()
	c.logf("the users have got %d responses", responses.Load())
	return err
}

// slowDisk also makes a change, which may be slow but must not fail.
func (c *chaos) slowDisk(ctx context.Context, e chaosEvent) error {
	latency, err := time.ParseDuration(e.args[1])
	if err != nil {
		return err
	}
	var change sync.WaitGroup
	defer change.Wait()
	slow := func(ctx context.Context, host string) error {
		return c.SlowDisk(ctx, host, lab.DiskSpeed{BytesPerSecond: 30e6, IOPS: 300, Sync: latency})
	}
	return c.slowDown(ctx, e, e.hosts(), slow, func() {
		change.Go(func() {
			label := fmt.Sprint("note=", c.nextNumber())
			c.expectSuccess(e, c.command(ctx, e, "node", "update", "--label-add", label, "vm1"))
		})
	})
}

// slowDown limits each host for the event's duration, and calls begin once the first has its limit. A host that has
// another fault gets it after that has ended.
func (c *chaos) slowDown(ctx context.Context, e chaosEvent, hosts []string, limit hostAction, begin func()) error {
	var once sync.Once
	return onEach(ctx, hosts, func(ctx context.Context, host string) error {
		return c.interruptHost(ctx, e, host, func(ctx context.Context, host string) error {
			defer once.Do(begin)
			return limit(ctx, host)
		}, c.Resume)
	})
}

// The service of overscale. Its replicas would need twice the memory of all hosts.
const (
	largeService  = "large"
	largeMiB      = 200
	largeReplicas = 30
)

// overscale scales a service of its own beyond the memory, and removes it after the event's duration.
func (c *chaos) overscale(ctx context.Context, e chaosEvent) error {
	manager := c.swarm(e.host())
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: largeService},
		Mode:        swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: c.witness + ":1", Args: []string{"leak", fmt.Sprint(largeMiB)}},
		},
	}
	err := wait.Within(ctx, appLimit, func() error {
		if _, err := manager.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); !errdefs.IsConflict(err) {
			return err
		}
		return nil
	})
	if err == nil {
		err = wait.Within(ctx, appLimit, func() error { return checkLoaded(ctx, manager) })
	}
	if err == nil {
		c.scaleBeyondMemory(ctx, e)
	}
	err = errors.Join(err, wait.Within(ctx, appLimit, func() error {
		if err := manager.ServiceRemove(ctx, largeService); !errdefs.IsNotFound(err) {
			return err
		}
		return nil
	}))
	if err != nil {
		c.violate(checkRecovers, "the service %s: %v", largeService, err)
	}
	return nil
}

// checkLoaded returns an error until the leader has seen the memory of the first replica, as a user would.
func checkLoaded(ctx context.Context, manager *client.Client) error {
	_, path, _ := strings.Cut(string(api.Stats), " ")
	text, err := fetchBody(ctx, manager.HTTPClient(), http.MethodGet, "http://"+client.DummyHost+path, nil)
	if err != nil {
		return err
	}
	var stats usage.Stats
	if err := json.Unmarshal(text, &stats); err != nil {
		return err
	}
	for _, s := range stats.Services {
		if s.Name == largeService && s.Memory.Or(0) >= largeMiB<<20 {
			return nil
		}
	}
	return errors.New("its replica has not loaded its memory")
}

func (c *chaos) scaleBeyondMemory(ctx context.Context, e chaosEvent) {
	r := c.command(ctx, e, "service", "scale", fmt.Sprint(largeService, "=", largeReplicas))
	if r.ok || !c.disturbed(e) && !strings.Contains(r.out, "insufficient memory") {
		c.violate(checkEffect, "'%s' must fail, and say what waits for memory:\n%s", r.line, r.out)
	}
	retry.Sleep(ctx, e.lasts)
	tasks, _ := c.swarm(e.host()).TaskList(ctx, swarm.TaskListOptions{}) // another event may have stopped the manager
	for _, task := range tasks {
		if strings.Contains(task.Status.Err, "out of memory") {
			c.violate(checkKeeps, "task %s has failed: %s", task.ID, task.Status.Err)
		}
	}
}
