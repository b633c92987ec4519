package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/labnet"
)

// expectSwarmNamed runs init or join on a host whose engine is in a Docker Swarm. It returns the command that is
// advised.
func (c *testCluster) expectSwarmNamed(t *testing.T, host string, code int, args ...string) []string {
	t.Helper()
	s := c.run(t.Context(), t, host, nil, args...)
	cure := between(s.err, "Run '", "'")
	named := strings.Contains(s.err, "Docker Swarm") && strings.HasPrefix(cure, "docker -H ")
	if s.code != code || !named || strings.Contains(s.err, "--listen-addr") {
		t.Fatalf("%s on %s: want exit code %d, and the advice to leave the Docker Swarm: %+v", args[0], host, code, s)
	}
	return strings.Fields(cure)
}

// init and join name an engine's Docker Swarm, fail only if they cannot listen, and their advice works.
func TestEngineInADockerSwarm(t *testing.T) {
	c := ownCluster(t, "inswarm", lab.Options{Nodes: 3})
	ip := func(host string) string { return hostOf(c.addr(host, 1)) }
	c.runOn(t, "vm1", "docker", "swarm", "init", "--advertise-addr", ip("vm1"))
	swarmToken := strings.TrimSpace(c.runOn(t, "vm1", "docker", "swarm", "join-token", "--quiet", "worker"))
	for _, host := range []string{"vm2", "vm3"} {
		c.runOn(t, host, "docker", "swarm", "join", "--token", swarmToken, ip("vm1"))
	}

	c.expectSwarmNamed(t, "vm1", 1, "init", "--advertise-addr", ip("vm1"))
	c.expectSwarmNamed(t, "vm1", 0, "init", "--advertise-addr", ip("vm1"), "--listen-addr", "0.0.0.0:2400")
	c.miniswarm(t, "vm1", "leave", "--force")

	cure2 := c.expectSwarmNamed(t, "vm2", 0, "init", "--advertise-addr", ip("vm2"))
	join := func(role string) []string {
		return []string{"join", "--token", strings.TrimSpace(c.miniswarm(t, "vm2", "token", "--quiet", role)), ip("vm2")}
	}
	cure3 := c.expectSwarmNamed(t, "vm3", 0, join("worker")...)
	cure1 := c.expectSwarmNamed(t, "vm1", 1, join("manager")...)

	c.runOn(t, "vm3", cure3...)
	c.runOn(t, "vm2", cure2...)
	c.runOn(t, "vm1", cure1...)
	if s := c.run(t.Context(), t, "vm1", nil, join("manager")...); s.code != 0 || s.err != "" {
		t.Fatalf("join after leaving the Docker Swarm: %+v", s)
	}
	c.miniswarm(t, "vm1", "service", "create", "--name", "w", "--replicas", "3", "--publish", "8080:8000",
		c.witness+":1")
	c.waitRouted(t, c.replicas(t, "w"), 8080, "vm1", "vm2", "vm3")
}

// A host with a second interface needs an address only for init.
func TestSecondInterface(t *testing.T) {
	c := ownCluster(t, "twonics", lab.Options{Nodes: 2, Network: cloud})
	ip := map[string]string{"vm1": c.hosts[0].Addr.String(), "vm2": c.hosts[1].Addr.String()}
	advice := "miniswarm init --advertise-addr " + ip["vm1"]
	if s := c.run(t.Context(), t, "vm1", nil, "init"); s.code != 1 || !strings.Contains(s.err, advice) {
		t.Fatalf("init does not advise %q: %+v", advice, s)
	}
	c.miniswarm(t, "vm1", strings.Fields(advice)[1:]...)
	token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "--quiet", "worker"))
	public, _ := labnet.Public(c.hosts[0]) // the node still advertises its address on the cluster's network
	c.miniswarm(t, "vm2", "join", "--token", token, public.String())
	if got := c.miniswarm(t, "vm2", "info", "--format", "{{.Swarm.NodeAddr}}"); strings.TrimSpace(got) != ip["vm2"] {
		t.Errorf("vm2 advertises %s, want %s", got, ip["vm2"])
	}

	// leave cleans up even if the node has lost the file with its addresses.
	c.miniswarm(t, "vm1", "service", "create", "--name", "w", "--constraint", "node.hostname==vm2", c.witness+":1")
	must(t, c.StopDaemon(t.Context(), "vm2"))
	must(t, os.Truncate(filepath.Join(c.Dir(), "vm2", "miniswarm", "state.json"), 1))
	must(t, c.StartDaemon(t.Context(), "vm2"))
	c.miniswarm(t, "vm2", "leave", "--force")
	if left := c.runOn(t, "vm2", "docker", "ps", "--all", "--quiet"); left != "" {
		t.Errorf("containers are left: %s", left)
	}
}
