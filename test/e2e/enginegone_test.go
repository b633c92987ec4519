package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// The engine of a node is stopped, and ends its containers.
func TestEngineGone(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "w", "--replicas", "3", "-p", "8080:8000", c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "g", "--mode", "global", c.witness+":1")
	before := c.waitRunning(t, "w", 3)
	c.waitRunning(t, "g", 3)
	c.waitRouted(t, before, 8080, "vm1", "vm2", "vm3")

	p := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080))
	stopped := time.Now()
	must(t, c.StopEngine(ctx, "vm2"))
	c.waitNodeState(t, "vm2", "disconnected")
	now := c.waitRunning(t, "w", 3)
	t.Logf("three replicas again after %.1f s", time.Since(stopped).Seconds())
	expectSameContainers(t, replicasOn(before, "vm1", "vm3"), now)
	c.waitRouted(t, now, 8080, "vm1", "vm2", "vm3")
	p.expectRecovered(t, "clients", stopped)

	c.expectOutput(t, "Disconnected", "node", "ls")
	c.expectOutput(t, "vm2 is disconnected: its Docker Engine is not responding", "doctor")
	c.expectOutput(t, "vm2 is disconnected: its Docker Engine is not responding", "top", "--once")
	if out := c.docker(t, "vm1", "node", "ls"); !strings.Contains(out, "Disconnected") {
		t.Errorf("docker node ls:\n%s", out)
	}
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "new", "--replicas", "3", c.witness+":1")
	c.waitRunning(t, "new", 3)
	c.waitRunning(t, "g", 2)
	c.expectOutput(t, "Docker Engine does not answer", "service", "explain", "--verbose", "new")

	must(t, c.StartEngine(ctx, "vm2"))
	c.waitNodeState(t, "vm2", "ready")
	c.waitRunning(t, "g", 3)
	c.clearMounts(t, "vm2")
}

// expectOutput waits until a command on vm1 prints a text, whatever its exit code is.
func (c *testCluster) expectOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%v prints %q", args, want), stepTimeout, func() error {
		if out, err := c.tryMiniswarm(t, "vm1", args...); !strings.Contains(fmt.Sprint(out, err), want) {
			return fmt.Errorf("%s (%v)", out, err)
		}
		return nil
	})
}

// With live-restore, containers outlive their engine.
func TestEngineGoneWithLiveRestore(t *testing.T) {
	c := ownCluster(t, "live", lab.Options{Nodes: 2, EngineArgs: []string{"--live-restore"}})
	c.createCluster(t)
	ctx := t.Context()
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "w", "--replicas", "6", "-p", "8080:8000", c.witness+":1")
	before := c.waitRunning(t, "w", 6)
	c.waitRouted(t, before, 8080, "vm1", "vm2")
	task := func(r replica) swarm.Task {
		task, _, err := c.swarm("vm1").TaskInspectWithRaw(ctx, r.task)
		must(t, err)
		return task
	}
	kill := func(r replica) {
		_, err := c.Output(ctx, "vm2", "sh", "-c", "kill -9 "+strconv.Itoa(task(r).Status.ContainerStatus.PID))
		must(t, err)
	}
	waitReplaced := func(r replica, onVM1 int) {
		t.Helper()
		eventually(t, r.name+" is replaced", stepTimeout, func() error {
			now, err := c.tryReplicas(ctx, "w")
			if st := task(r).Status; len(now) != onVM1 || !strings.Contains(st.Err, cluster.EndedWithEngineText) {
				return fmt.Errorf("it is %s (%s), and vm1 has %d replicas (%v)", st.State, st.Err, len(now), err)
			}
			return nil
		})
	}

	// A restart of the engine changes nothing. Without the engine, all replicas still get requests.
	p := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080))
	must(t, c.StopEngine(ctx, "vm2"))
	must(t, c.StartEngine(ctx, "vm2"))
	c.waitNodeState(t, "vm2", "ready")
	expectSameContainers(t, before, c.waitRunning(t, "w", 6))
	must(t, c.KillEngine(ctx, "vm2"))
	c.waitNodeState(t, "vm2", "disconnected")
	c.waitRouted(t, before, 8080, "vm1", "vm2")
	p.expectNoFailures(t, "while the engine went and came")

	there := replicasOn(before, "vm2")
	p = startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080))
	killed := time.Now()
	kill(there[0])
	waitReplaced(there[0], 4)
	p.expectRecovered(t, "clients", killed)

	// A daemon that starts without the engine tells the living from the dead. The leader waits for it meanwhile.
	c.allowSilence(t)
	must(t, c.StopDaemon(ctx, "vm2"))
	kill(there[1])
	must(t, c.StartDaemon(ctx, "vm2"))
	waitReplaced(there[1], 5)
	c.waitNodeState(t, "vm2", "disconnected")
	if last := task(there[2]); last.Status.State != swarm.TaskStateRunning || last.DesiredState != last.Status.State {
		t.Errorf("the living replica is %s, and should be %s", last.Status.State, last.DesiredState)
	}

	began := time.Now()
	c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", "--wait", "vm2")
	t.Logf("the drain took %.1f s", time.Since(began).Seconds())
	if state := task(there[2]).Status.State; state != swarm.TaskStateShutdown {
		t.Errorf("after the drain, the last replica is %s", state)
	}
	must(t, c.StartEngine(ctx, "vm2"))
	c.waitNodeState(t, "vm2", "ready")
	if now := c.waitRunning(t, "w", 6); len(replicasOn(now, "vm2")) > 0 {
		t.Errorf("the drained node still has containers: %v", now)
	}
}

func TestKillForMemoryAndPruneBeforeTheRestart(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "hog", "--limit-memory", "20M",
		"--constraint", "node.hostname==vm2", c.witness+":1", "file", "/dev/zero")
	const killed = "out of memory (limit 20 MiB)"
	c.expectOutput(t, killed, "service", "ps", "hog")
	var prepared string
	waitState := func(what string, matches func(swarm.Task) bool) {
		t.Helper()
		eventually(t, what, stepTimeout, func() error {
			tasks, err := c.swarm("vm1").TaskList(t.Context(), swarm.TaskListOptions{})
			if i := slices.IndexFunc(tasks, matches); i >= 0 {
				prepared = tasks[i].ID
				return nil
			}
			return fmt.Errorf("not among %d tasks (%v)", len(tasks), err)
		})
	}
	waitState("a task waits for its start", func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateReady })
	c.docker(t, "vm2", "container", "prune", "--force")
	waitState("that task has run", func(t swarm.Task) bool {
		return t.ID == prepared && strings.Contains(t.Status.Err, "non-zero exit (137)")
	})
	c.expectOutput(t, killed, "doctor")
	c.expectOutput(t, killed, "top", "--once")
	c.expectOutput(t, killed, "service", "explain", "hog")
}
