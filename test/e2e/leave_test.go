package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// joinSpare makes vm4 a worker. leaveSpare removes it from the cluster again.
func (c *testCluster) joinSpare(t *testing.T) {
	t.Helper()
	token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", "worker"))
	out := c.miniswarm(t, "vm4", "join", "--token", token, c.addr("vm1", 2377))
	if !strings.Contains(out, "This node joined a swarm as a worker.") {
		t.Errorf("join printed: %s", out)
	}
	c.waitNodeState(t, "vm4", "Ready")
}

func (c *testCluster) leaveSpare(t *testing.T) {
	t.Helper()
	if out := c.miniswarm(t, "vm4", "leave"); !strings.Contains(out, "Node left the cluster.") {
		t.Errorf("leave printed: %s", out)
	}
	c.removeNode(t, "vm4")
}

// removeNode waits until a node that has left is Down, and removes it.
func (c *testCluster) removeNode(t *testing.T, host string) {
	t.Helper()
	c.waitNodeState(t, host, "Down")
	c.miniswarm(t, "vm1", "node", "rm", host)
}

// machineState returns everything on a host that miniswarm may change, as text.
func (c *testCluster) machineState(t *testing.T, host string) map[string]string {
	t.Helper()
	state := map[string]string{}
	for what, script := range map[string]string{
		"firewall rules": `nft -s list ruleset 2>/dev/null | grep -v '^#' | ` +
			`sed 's/counter packets [0-9]* bytes [0-9]*/counter/'`,
		"devices": `ip -o link | grep -v veth | sed 's/^[0-9]*: //; s/ mtu.*link/ link/; s/@if[0-9]*//'`,
		// A bridge gets its link-local address with its first port, so these addresses are left out.
		"addresses":           `ip -o addr show | grep -v 'veth\|fe80::' | awk '{print $2, $3, $4}'`,
		"routes":              `ip route show table all | grep -v 'veth\|fe80::\|ff00::' | sort`,
		"rules":               `ip rule`,
		"engine's containers": `docker ps -aq`,
		"engine's networks":   `docker network ls --format '{{.Name}} {{.Driver}}' | sort`,
		"files of tasks":      `find /run/miniswarm 2>/dev/null; grep '^miniswarm ' /proc/self/mounts || true`,
		"listening sockets":   `ss -Hltun | awk '{print $1, $5}' | sort`,
	} {
		out, err := c.Output(t.Context(), host, "sh", "-c", script)
		if err != nil {
			t.Fatalf("%s of %s: %v", what, host, err)
		}
		state[what] = out
	}
	return state
}

// sameState returns an error that lists the lines that were removed and added.
func sameState(was, now map[string]string) error {
	var errs []error
	for what := range was {
		before, after := strings.Split(was[what], "\n"), strings.Split(now[what], "\n")
		for _, line := range before {
			if !slices.Contains(after, line) {
				errs = append(errs, fmt.Errorf("%s: removed: %q", what, line))
			}
		}
		for _, line := range after {
			if !slices.Contains(before, line) {
				errs = append(errs, fmt.Errorf("%s: added: %q", what, line))
			}
		}
		if len(errs) == 0 && len(before) != len(after) {
			errs = append(errs, fmt.Errorf("%s: %d lines instead of %d", what, len(after), len(before)))
		}
	}
	return errors.Join(errs...)
}

// withoutLines returns the lines of a text that do not contain part.
func withoutLines(text, part string) string {
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"),
		func(line string) bool { return strings.Contains(line, part) })
	return strings.Join(lines, "")
}

// emptyRawTable is what a container leaves behind on engines from 28 on. A node that leaves cannot tell it from the
// table of its own rule, and removes it.
var emptyRawTable = regexp.MustCompile(`table ip raw \{\s+chain PREROUTING \{\s+type .*accept;\s+\}\s+\}\n`)

// A node that leaves the cluster removes everything that it had from it: containers, networks, rules, devices, reserved
// ports and its certificate. It can join again as a new node.
func TestLeave(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	before := c.machineState(t, "vm4")
	for what, state := range before { // an earlier test may have left the bridge of its cluster to the engine
		before[what] = emptyRawTable.ReplaceAllString(withoutLines(state, "msb-"), "")
	}
	files := filesBelow(t, filepath.Join(c.Dir(), "vm4", "miniswarm"))
	c.docker(t, "vm1", "network", "create", "--driver", "overlay", "net1")
	c.miniswarm(t, "vm1", "secret", "create", "pw", writeFile(t, "pw", "hunter2"))
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--mode", "global", "--network", "net1",
		"--secret", "pw", "--publish", "8080:8000", c.witness+":1")
	c.waitRunning(t, "w", 3)
	for round := range 2 {
		c.joinSpare(t)
		all := c.waitRunning(t, "w", 4)
		eventually(t, "the new node reaches every replica, and vm1 reaches its replica", stepTimeout, func() error {
			for _, n := range []string{"vm4", "vm1"} {
				if err := askAllReplicas(byShortID(all), 12, func() (response, error) {
					return ask(ctx, c.addr(n, 8080))
				}, c.MachineAddr().String()); err != nil {
					return fmt.Errorf("%s: %w", n, err)
				}
			}
			return nil
		})
		c.miniswarm(t, "vm4", "leave")
		expectParts(t, c.run(ctx, t, "vm1", nil, "doctor").out, "vm4 has left the cluster", "'miniswarm node rm vm4'")
		c.waitForOutput(t, "vm1", "node ps vm4", "Orphaned")
		c.miniswarm(t, "vm1", "node", "rm", "vm4")
		what := fmt.Sprintf("nothing of the cluster is left on vm4 (round %d)", round+1)
		eventually(t, what, stepTimeout, func() error {
			if err := sameState(before, c.machineState(t, "vm4")); err != nil {
				return err
			}
			if left := filesBelow(t, filepath.Join(c.Dir(), "vm4", "miniswarm")); !slices.Equal(left, files) {
				return fmt.Errorf("files in the state directory were %v and are %v", files, left)
			}
			return nil
		})
		expectSameContainers(t, replicasOn(all, "vm1", "vm2", "vm3"), c.waitRunning(t, "w", 3))
	}
	if _, err := c.tryMiniswarm(t, "vm4", "leave"); err == nil ||
		!strings.Contains(err.Error(), "not part of a cluster") {
		t.Errorf("leave on a node that has left: %v", err)
	}
	if _, err := c.tryMiniswarm(t, "vm1", "leave"); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("leave without --force on the last manager: %v", err)
	}
}

// Two daemons run in one network namespace. The second one finds the data plane in use, logs this, and still works as a
// node.
func TestTwoDaemonsInOneNamespace(t *testing.T) {
	c := sharedCluster(t)
	dir := t.TempDir()
	engine, err := c.Host("vm4")
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	socket := filepath.Join(dir, "second.sock")
	go func() {
		argv := []string{
			c.binary, "daemon",
			"--engine", "unix://" + engine.EngineSocket,
			"--socket", socket,
			"--state-dir", filepath.Join(dir, "state"),
			"--listen-addr", c.addr("vm3", 3377),
			"--advertise-addr", c.addr("vm3", 3377),
		}
		ended <- c.Exec(ctx, "vm3", argv, lab.Stdio{Out: log, Err: log})
	}()
	defer func() {
		cancel()
		<-ended
		if t.Failed() {
			data, _ := os.ReadFile(log.Name())
			t.Logf("the second daemon:\n%s", data)
		}
	}()
	second := func(args ...string) (string, error) {
		return c.Output(t.Context(), "vm3", append([]string{c.binary, "--host", "unix://" + socket}, args...)...)
	}
	eventually(t, "the second daemon answers", stepTimeout, func() error { _, err := second("version"); return err })

	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "3", "--publish", "8080:8000",
		c.witness+":1")
	all := c.waitRunning(t, "w", 3)
	token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", "worker"))
	if out, err := second("join", "--token", token, c.addr("vm1", 2377)); err != nil {
		t.Fatalf("join with the second daemon: %v %s", err, out)
	}
	c.waitNodeState(t, "vm4", "Ready")
	eventually(t, "its log reports the data plane", stepTimeout, func() error {
		data, err := os.ReadFile(log.Name())
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(data)) {
			if strings.Contains(line, "another miniswarm daemon on this machine") {
				t.Log(strings.TrimSpace(line))
				return nil
			}
		}
		return io.EOF
	})
	// The second daemon runs containers, and the first daemon's mesh still works.
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "there", "--constraint", "node.hostname==vm4",
		c.witness+":1")
	eventually(t, "a container runs with the second daemon", stepTimeout, func() error {
		list, err := c.taskContainers(t.Context(), "vm4", false)
		if err == nil && len(list) != 1 {
			err = fmt.Errorf("%d containers", len(list))
		}
		return err
	})
	// The routing mesh does not reach the containers of the second daemon. They can only publish ports of their host.
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "there-too", "--publish", "8090:8000",
		"--constraint", "node.hostname==vm4", c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "on-its-host",
		"--publish", "published=8091,target=8000,mode=host", "--constraint", "node.hostname==vm4", c.witness+":1")
	c.waitRunning(t, "on-its-host", 1)
	eventually(t, "the service with a port in the mesh reports why it cannot run there", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, "vm1", "service", "ps", "--no-trunc", "there-too")
		if err == nil && !strings.Contains(out, "published ports and overlay networks unavailable on 1 node") {
			err = errors.New(out)
		}
		return err
	})
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--constraint-rm", "node.hostname==vm4", "there-too")
	later := c.waitRunning(t, "there-too", 1)
	for _, n := range []string{"vm1", "vm2", "vm3"} {
		eventually(t, "the moved service answers through "+n, stepTimeout, func() error {
			return askAllReplicas(byShortID(later), 3, func() (response, error) {
				return ask(t.Context(), c.addr(n, 8090))
			}, c.MachineAddr().String())
		})
		if err := askAllReplicas(byShortID(all), 9, func() (response, error) {
			return ask(t.Context(), c.addr(n, 8080))
		}, c.MachineAddr().String()); err != nil {
			t.Errorf("through %s: %v", n, err)
		}
	}
	if out, err := second("leave"); err != nil {
		t.Errorf("leave with the second daemon: %v %s", err, out)
	}
	eventually(t, "the second daemon's containers are gone", stepTimeout, func() error {
		list, err := c.taskContainers(t.Context(), "vm4", true)
		if err == nil && len(list) != 0 {
			err = fmt.Errorf("%d containers", len(list))
		}
		return err
	})
	c.removeNode(t, "vm4")
	tasks, err := c.swarm("vm1").TaskList(t.Context(), swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("service", "w"), filters.Arg("desired-state", "running")),
	})
	if err != nil || len(tasks) != 3 {
		t.Errorf("%d tasks of w: %v", len(tasks), err)
	}
	expectSameContainers(t, all, c.waitRunning(t, "w", 3))
}
