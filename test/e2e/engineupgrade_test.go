package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The engines of a running cluster are upgraded node by node, and then put back one step. No miniswarm daemon restarts.
// No request through the other node fails, and afterwards every replica is reached through every node and by name.
func TestEngineUpgrade(t *testing.T) {
	c := ownCluster(t, "engines", lab.Options{Nodes: 2, Engine: "20.10"})
	c.createCluster(t)
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "app")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--mode", "global", "--network", "app",
		"--publish", "8080:8000", c.witness+":h1")
	c.waitAllReachable(t, "w", 2)
	before := c.daemonPIDs(t)

	for _, version := range []string{"26.1", "28.5", "26.1"} {
		for _, pair := range [][2]string{{"vm2", "vm1"}, {"vm1", "vm2"}} {
			host, other := pair[0], pair[1]
			p := startProbe(t, c.addr(other, 8080))
			c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", host)
			c.waitRunning(t, "w", 1)
			must(t, c.StartWithEngine(t.Context(), host, version))
			if got := c.docker(t, host, "info", "--format", "{{.ServerVersion}}"); !strings.HasPrefix(got, version) {
				t.Fatalf("%s runs engine %s, want %s", host, got, version)
			}
			c.miniswarm(t, "vm1", "node", "update", "--availability", "active", host)
			c.waitAllReachable(t, "w", 2)
			p.expectNoFailures(t, host+" changes to engine "+version)
		}
	}
	if after := c.daemonPIDs(t); !slices.Equal(before, after) {
		t.Errorf("the daemons were processes %q and are now %q", before, after)
	}
}

// waitAllReachable waits until each of n replicas responds on port 8080 of every host, and to the others by name.
func (c *testCluster) waitAllReachable(t *testing.T, service string, n int) {
	t.Helper()
	running := c.waitRunning(t, service, n)
	hosts := map[string]string{}
	for _, r := range running {
		hosts[r.id[:12]] = r.host
	}
	for _, r := range running {
		eventually(t, "all replicas answer through "+r.host, stepTimeout, func() error {
			return askAllReplicas(hosts, n, func() (response, error) {
				return ask(t.Context(), c.addr(r.host, 8080))
			}, c.MachineAddr().String())
		})
		eventually(t, "the replica on "+r.host+" reaches all replicas by name", stepTimeout, func() error {
			return askAllReplicas(hosts, n, func() (response, error) {
				return parseResponse(c.Output(t.Context(), r.host, "docker", "exec", r.id, "/witness", "get",
					"http://"+service+":8000/"))
			}, "")
		})
	}
}

func (c *testCluster) daemonPIDs(t *testing.T) (pids []string) {
	t.Helper()
	for _, h := range c.hosts {
		pid, err := c.Output(t.Context(), h.Name, "pidof", "miniswarm")
		if err != nil {
			t.Fatalf("find the daemon of %s: %v", h.Name, err)
		}
		pids = append(pids, pid)
	}
	return pids
}
