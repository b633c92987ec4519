package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Stopping, killing and starting miniswarm restarts no container, fails no request and drops no connection.
func TestDaemonRestart(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "6", "--publish", "8080:8000",
		"--publish", "8081:8001", c.witness+":1")
	old := c.waitRunning(t, "w", 6)
	c.allowSilence(t)
	nodes := []string{"vm1", "vm2", "vm3"}
	var requests, connections []string
	for _, n := range nodes {
		requests, connections = append(requests, c.addr(n, 8080)), append(connections, c.addr(n, 8081))
	}
	c.waitRouted(t, old, 8080, "vm1", "vm2", "vm3")
	// Six connections through each node reach replicas on all nodes: on the entry node itself and one hop away.
	kept := dialOpenAll(t, 6, connections...)

	for _, way := range []struct {
		name string
		end  func(context.Context, string) error
	}{{"stopped", c.StopDaemon}, {"killed", c.KillDaemon}} {
		for _, host := range nodes {
			t.Run(host+" "+way.name, func(t *testing.T) {
				p := startProbe(t, requests...)
				if err := way.end(ctx, host); err != nil {
					t.Fatal(err)
				}
				if err := kept.checkAlive(); err != nil {
					t.Errorf("open connections while the daemon is off: %v", err)
				}
				if _, err := ask(ctx, c.addr(host, 8080)); err != nil {
					t.Errorf("%s does not answer while its daemon is off: %v", host, err)
				}
				must(t, c.StartDaemon(ctx, host))
				c.waitReconnected(t, host)
				c.waitAllReady(t)
				expectSameContainers(t, old, c.waitRunning(t, "w", 6))
				if err := kept.checkAlive(); err != nil {
					t.Errorf("open connections after the daemon came back: %v", err)
				}
				p.expectNoFailures(t, "daemon of "+host+" "+way.name)
			})
		}
	}

	// The restarted daemons also start new tasks.
	now := func() []replica {
		c.miniswarm(t, "vm1", "service", "scale", "--detach", "w=9")
		return c.waitRunning(t, "w", 9)
	}()
	expectSameContainers(t, old, now)
	eventually(t, "new replicas answer on every node", stepTimeout, func() error {
		for _, addr := range requests {
			if err := askAllReplicas(byShortID(now), 18, func() (response, error) { return ask(ctx, addr) },
				c.MachineAddr().String()); err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
		}
		return nil
	})
}

// Somebody kills, stops or removes a service's container by hand, and the service gets its replicas back. Containers
// that are not miniswarm's stay as they are (I5, I10).
func TestBehindItsBack(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "3", "--restart-delay", "100ms",
		"--publish", "8080:8000", c.witness+":1")
	c.waitRunning(t, "w", 3)
	foreign := map[string]string{} // containers that are not miniswarm's, by host
	for _, host := range []string{"vm2", "vm3"} {
		out, err := c.Output(ctx, host, "docker", "run", "-d", "--restart", "always", "--label", "com.example=1",
			c.witness+":1")
		if err != nil {
			t.Fatal(err)
		}
		id := strings.TrimSpace(out)
		foreign[host] = id
		t.Cleanup(func() {
			_ = c.engine(host).ContainerRemove(context.WithoutCancel(ctx), id, container.RemoveOptions{Force: true})
		})
	}
	started := func(host string) string {
		d, err := c.engine(host).ContainerInspect(ctx, foreign[host])
		if err != nil || !d.State.Running {
			t.Fatalf("the foreign container of %s: %+v %v", host, d.State, err)
		}
		return d.State.StartedAt
	}
	began := map[string]string{"vm2": started("vm2"), "vm3": started("vm3")}

	for _, way := range []struct {
		name string
		do   func(host, id string) error
	}{
		{"killed", func(host, id string) error { return c.engine(host).ContainerKill(ctx, id, "KILL") }},
		{
			"stopped",
			func(host, id string) error { return c.engine(host).ContainerStop(ctx, id, container.StopOptions{}) },
		},
		{"removed", func(host, id string) error {
			return c.engine(host).ContainerRemove(ctx, id, container.RemoveOptions{Force: true})
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			before := c.replicas(t, "w")
			victim := before[slices.IndexFunc(before, func(r replica) bool { return r.host == "vm2" })]
			if err := way.do(victim.host, victim.id); err != nil {
				t.Fatal(err)
			}
			var now []replica
			took := eventually(t, "three replicas run, one of them new", stepTimeout, func() (err error) {
				if now, err = c.checkConverged(ctx, "w", 3); err == nil &&
					slices.ContainsFunc(now, func(r replica) bool { return r.id == victim.id }) {
					err = fmt.Errorf("the old container is still listed")
				}
				return err
			})
			t.Logf("container %s: replaced after %.1f s", way.name, took.Seconds())
			expectSameContainers(t, slices.DeleteFunc(before, func(r replica) bool { return r.id == victim.id }), now)
			if ps := c.miniswarm(t, "vm1", "service", "ps", "--no-trunc", "w"); !strings.Contains(ps, victim.task) ||
				!strings.Contains(ps, "\\_ w.") {
				t.Errorf("service ps does not show the lost task:\n%s", ps)
			}
			eventually(t, "all three replicas answer", stepTimeout, func() error {
				return askAllReplicas(byShortID(now), 6, func() (response, error) {
					return ask(ctx, c.addr("vm3", 8080))
				}, "")
			})
		})
	}
	for host, at := range began {
		if now := started(host); now != at {
			t.Errorf("the foreign container of %s was restarted", host)
		}
	}

	t.Run("the container's process is killed", func(t *testing.T) {
		before := c.replicas(t, "w")
		d, err := c.engine(before[0].host).ContainerInspect(ctx, before[0].id)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Output(ctx, before[0].host, "kill", "-9", fmt.Sprint(d.State.Pid)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "three replicas run, one of them new", stepTimeout, func() error {
			now, err := c.checkConverged(ctx, "w", 3)
			if err == nil && slices.ContainsFunc(now, func(r replica) bool { return r.id == before[0].id }) {
				err = fmt.Errorf("the old container is still listed")
			}
			return err
		})
	})
}

// Docker Engine restarts and ends its containers, as it does without live-restore. Their replicas are replaced, and the
// replicas on other nodes keep running. The engine keeps its bridges with the virtual IPs.
func TestEngineRestart(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	c.docker(t, "vm1", "network", "create", "-d", "overlay", "front")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "6", "--restart-delay", "100ms",
		"--publish", "8080:8000", "--network", "front", c.witness+":1")
	for _, way := range []struct {
		name string
		end  func(context.Context, string) error
	}{{"stopped", c.StopEngine}, {"killed", c.KillEngine}} {
		t.Run(way.name, func(t *testing.T) {
			c.waitRunning(t, "w", 6)
			c.miniswarm(t, "vm1", "rebalance") // the previous round has left vm2 empty
			before := c.waitRunning(t, "w", 6)
			if len(replicasOn(before, "vm2")) == 0 {
				t.Fatal("vm2 has no replica")
			}
			started := c.engineStarted(t, "vm2")
			if err := way.end(ctx, "vm2"); err != nil {
				t.Fatal(err)
			}
			must(t, c.StartEngine(ctx, "vm2"))
			if again := c.engineStarted(t, "vm2"); started.IsZero() || !again.After(started) {
				t.Errorf("the engine started at %v, and again at %v", started, again)
			}
			// A stopped engine has ended its containers. A killed engine may find them alive.
			var now []replica
			took := eventually(t, "six replicas run", stepTimeout, func() (err error) {
				now, err = c.checkConverged(ctx, "w", 6)
				return err
			})
			t.Logf("engine %s: six replicas after %.1f s, spread as %v", way.name, took.Seconds(), replicasPerHost(now))
			expectSameContainers(t, replicasOn(before, "vm1", "vm3"), now)
			eventually(t, "every container has a task, and all nodes reach all replicas", stepTimeout, func() error {
				if err := c.checkContainers(ctx); err != nil {
					return err
				}
				now, err := c.checkConverged(ctx, "w", 6)
				if err != nil {
					return err
				}
				for _, n := range []string{"vm1", "vm2", "vm3"} {
					if err := askAllReplicas(byShortID(now), 12, func() (response, error) {
						return ask(ctx, c.addr(n, 8080))
					}, c.MachineAddr().String()); err != nil {
						return fmt.Errorf("%s: %w", n, err)
					}
				}
				return nil
			})
			c.waitNodeState(t, "vm2", string(swarm.NodeStateReady))
		})
	}
	c.miniswarm(t, "vm1", "rebalance")
	all := c.waitRunning(t, "w", 6)
	for _, host := range []string{"vm1", "vm2", "vm3"} {
		from := replicasOn(all, host)
		if len(from) == 0 {
			t.Fatalf("%s has no replica", host)
		}
		eventually(t, host+" reaches all replicas by name", stepTimeout, func() error {
			return askAllReplicas(byShortID(all), 6, func() (response, error) {
				return parseResponse(c.execIn(ctx, from[0], "get", "http://w:8000/"))
			}, "")
		})
	}
	c.clearMounts(t, "vm2")
}

// clearMounts reboots a host whose engine was restarted. If an engine ends while its containers stop, the root file
// system of a container can stay mounted. The next engine then cannot remove that container ("device or resource busy")
// until the host boots again. The agent retries until then, as the check of the cluster after each test proves.
func (c *testCluster) clearMounts(t *testing.T, host string) {
	t.Helper()
	must(t, c.Fail(t.Context(), host))
}

// engineStarted returns the time by which a node tells a shutdown from a crash of a container.
func (c *testCluster) engineStarted(t *testing.T, host string) time.Time {
	t.Helper()
	h, err := c.Host(host)
	if err != nil {
		t.Fatal(err)
	}
	engine, err := engineclient.Open("unix://" + h.EngineSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	started, err := engine.Started(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return started
}
