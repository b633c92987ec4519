package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
)

var smallBinary = flag.String("small.binary", "", "the path of another miniswarm for the tests on small hosts")

// answerLimit only ends a command that hangs.
const answerLimit = 20 * time.Second

// smallCluster is a manager and two workers with 1 GiB, half a core and a cloud's disk each. It fails the test if the
// manager stops answering, or if a node goes Down by itself.
type smallCluster struct {
	*testCluster
	frozen atomic.Value // the host that may be Down
}

func startSmallCluster(t *testing.T, name string, programs ...string) *smallCluster {
	return &smallCluster{testCluster: soleCluster(t, name, lab.Options{
		Cluster: true, MiniswarmBinary: *smallBinary, Memory: 1 << 30, HostCPUs: 0.5,
		DiskMiB: 4 << 10, EngineOnDisk: true, DiskSpeed: lab.CloudDisk(),
	}, programs...)}
}

// watch checks the manager and the nodes until the test ends.
func (c *smallCluster) watch(t *testing.T) {
	c.waitAllReady(t)
	ctx := t.Context()
	var watchers sync.WaitGroup
	t.Cleanup(watchers.Wait)
	// A command on the manager must also get memory and CPU time to start. A request from outside needs only the daemon.
	for what, ask := range map[string]func(context.Context) error{
		"'service ls' on the manager": func(ctx context.Context) error {
			_, err := c.Output(ctx, "vm1", c.binary, "service", "ls")
			return err
		},
		"request from outside": func(ctx context.Context) error {
			_, err := c.swarm("vm1").ServiceList(ctx, swarm.ServiceListOptions{Status: true})
			return err
		},
	} {
		watchers.Go(func() {
			var slowest time.Duration
			for retry.Sleep(ctx, time.Second) {
				began := time.Now()
				once, cancel := context.WithTimeout(ctx, answerLimit)
				err := ask(once)
				cancel()
				if slowest = max(slowest, time.Since(began)); err != nil && ctx.Err() == nil {
					t.Errorf("a %s has failed: %v", what, err)
				}
			}
			t.Logf("the slowest %s took %.1f s", what, slowest.Seconds())
		})
	}
	ofNodes := events.ListOptions{Filters: filters.NewArgs(filters.Arg("type", "node"))}
	changes, failed := c.swarm("vm1").Events(ctx, ofNodes)
	watchers.Go(func() {
		for {
			select {
			case e := <-changes:
				if host := e.Actor.Attributes["name"]; e.Actor.Attributes["state.new"] == "down" {
					if t.Log(host, "is Down"); c.frozen.Load() != host {
						t.Errorf("%s has gone Down", host)
					}
				}
			case err := <-failed:
				if ctx.Err() == nil {
					t.Errorf("the manager's events have ended: %v", err)
				}
				return
			}
		}
	})
}

// scale returns the result of 'service scale', which must end.
func (c *smallCluster) scale(t *testing.T, service string, replicas int) commandResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*stepTimeout)
	defer cancel()
	began := time.Now()
	r := c.run(ctx, t, "vm1", nil, "service", "scale", fmt.Sprint(service, "=", replicas))
	t.Logf("scaling to %d: exit code %d after %.1f s\n%s", replicas, r.code, time.Since(began).Seconds(), r.err)
	return r
}

// failedTasks returns the tasks of all services that have ended by themselves.
func (c *smallCluster) failedTasks(ctx context.Context) ([]swarm.Task, error) {
	tasks, err := c.swarm("vm1").TaskList(ctx, swarm.TaskListOptions{})
	hasNotFailed := func(task swarm.Task) bool { return task.Status.State != swarm.TaskStateFailed }
	return slices.DeleteFunc(tasks, hasNotFailed), err
}

// expectNoKill checks that the replicas still run, and that no other has failed.
func (c *smallCluster) expectNoKill(t *testing.T, service string, serving []replica) {
	t.Helper()
	expectSameContainers(t, serving, c.replicas(t, service))
	failed, err := c.failedTasks(t.Context())
	must(t, err)
	for _, task := range failed {
		t.Errorf("replica %d has failed: %s", task.Slot, task.Status.Err)
	}
}

// startUsers starts the default users of Locust, who wait as long as it takes. next begins a new phase and waits for
// responses in it.
func startUsers(t *testing.T, users int, targets []string) (next func(phase string), finish func() loadgen.Result) {
	var answered atomic.Int64
	load, err := loadgen.New(loadgen.Config{
		Targets: targets, Users: users, SpawnRate: 200, Timeout: appLimit,
		Live: func(now loadgen.Live) { answered.Store(now.Requests - now.Failures) },
	})
	must(t, err)
	var (
		result  loadgen.Result
		running sync.WaitGroup
	)
	running.Go(func() { result, _ = load.Run(t.Context()) }) // only a second run fails
	t.Cleanup(func() {
		running.Wait()
		var table strings.Builder
		_ = result.WriteTable(&table)
		t.Log("\n" + table.String())
	})
	next = func(phase string) {
		t.Helper()
		load.Phase(phase)
		enough := answered.Load() + int64(users)/4
		eventually(t, "users get responses in the phase "+phase, stepTimeout, func() error {
			if n := answered.Load(); n < enough {
				return fmt.Errorf("%d are missing", enough-n)
			}
			return nil
		})
	}
	return next, func() loadgen.Result {
		load.Finish()
		running.Wait()
		return result
	}
}

// An overload only slows a small cluster. To see an earlier release fail, pass its binary with -small.binary.
func TestOverloadOfSmallCluster(t *testing.T) {
	c := startSmallCluster(t, "overload")
	ctx, python := t.Context(), c.Registry()+"/python:3.13-slim"
	c.pushStandIns(t, "python:3.13-slim")
	must(t, c.Preload(ctx, python))
	c.watch(t)
	c.typed(t, "service create --name web --replicas 4 --publish 8080:8000", python,
		"python3", "-c", readFile(t, "testdata/model/server.py"))
	four := c.waitRunning(t, "web", 4)
	var targets []string
	for _, h := range c.hosts {
		targets = append(targets, "http://"+c.addr(h.Name, 8080))
	}
	next, finish := startUsers(t, 2000, targets)
	next("4 replicas")

	next("to 12")
	if r := c.scale(t, "web", 12); r.code != 0 {
		t.Fatalf("the scaling to 12 has failed: %+v", r)
	}
	twelve := c.waitRunning(t, "web", 12)
	c.expectNoKill(t, "web", four)

	// The other two hosts have no room for all of the frozen one's replicas.
	next("freeze")
	c.frozen.Store("vm3")
	must(t, c.Pause(ctx, "vm3"))
	retry.Sleep(ctx, 10*time.Second)
	must(t, c.Resume(ctx, "vm3"))
	c.waitAllReady(t)
	c.frozen.Store("")
	next("after the freeze")
	serving := c.waitRunning(t, "web", 12)
	c.expectNoKill(t, "web", slices.DeleteFunc(twelve, func(r replica) bool { return r.host == "vm3" }))

	next("to 40")
	if r := c.scale(t, "web", 40); r.code != 1 || !strings.Contains(r.err, "insufficient memory") {
		t.Errorf("the scaling to 40 must fail, and say what waits for memory: %+v", r)
	}
	next("40 replicas")
	if tasks := c.typed(t, "service ps --no-trunc web"); !strings.Contains(tasks, "insufficient memory") {
		t.Errorf("no task waits for memory:\n%s", tasks)
	}
	c.expectNoKill(t, "web", serving)

	next("to 4")
	if r := c.scale(t, "web", 4); r.code != 0 {
		t.Fatalf("the scaling to 4 has failed: %+v", r)
	}
	four = c.waitRunning(t, "web", 4)
	next("4 again")
	for _, phase := range finish().Phases {
		// A replica that is stopped cannot finish its queue within the grace period.
		mayFail := slices.Contains([]string{"freeze", "after the freeze", "to 4", "4 again"}, phase.Name)
		if phase.Failures > 0 && !mayFail {
			t.Errorf("%d requests have failed in the phase %s: %v", phase.Failures, phase.Name, phase.Examples)
		}
	}
	c.expectNoKill(t, "web", four)
	client := &http.Client{Timeout: stepTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, target := range slices.Repeat(targets, len(four)) { // each connection goes to a node's next replica
		if _, err := fetchBody(ctx, client, http.MethodGet, target+"/primes?start=1&end=100", nil); err != nil {
			t.Error(err)
		}
	}
}

// No estimate foresees replicas that grow after their start. The kernel kills them, and nothing else.
func TestReplicasExhaustTheMemory(t *testing.T) {
	c := startSmallCluster(t, "exhaust", "witness")
	c.watch(t)
	c.typed(t, "service create --detach --name leak --replicas 15 --restart-delay 1s --env LATE=20s",
		c.witness+":1", "leak", "250")
	// Each host has room for three of its five replicas.
	eventually(t, "the kernel has killed two replicas on every host", appLimit, func() error {
		failed, err := c.failedTasks(t.Context())
		kills := map[string]int{}
		for _, task := range failed {
			kills[task.NodeID]++
		}
		if len(kills) < len(c.hosts) || slices.Min(slices.Collect(maps.Values(kills))) < 2 {
			return errors.Join(err, fmt.Errorf("the kills by node are %v", kills))
		}
		return nil
	})
	if tasks := c.typed(t, "service ps --no-trunc leak"); !strings.Contains(tasks, "out of memory") {
		t.Errorf("no task says why it has failed:\n%s", tasks)
	}
	if r := c.scale(t, "leak", 3); r.code != 0 {
		t.Errorf("the scaling to 3 has failed: %+v", r)
	}
	c.waitRunning(t, "leak", 3)
	hosts, err := c.Hosts()
	must(t, err)
	for _, h := range hosts {
		if !h.Daemon || !h.Engine {
			t.Errorf("%s has lost its daemon or its engine: %+v", h.Name, h)
		}
	}
}
