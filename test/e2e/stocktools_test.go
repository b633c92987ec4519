package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// The docker command sees the cluster's networks and tasks in the containers of an engine, as with Docker Swarm.
func TestNetworksForStockTools(t *testing.T) {
	c := sharedCluster(t)
	image := c.witness + ":1"
	id := strings.TrimSpace(c.miniswarm(t, "vm1", "network", "create", "tools"))
	bridge := strings.TrimSpace(c.docker(t, "vm1", "network", "create", "--scope", "swarm", "copies"))
	c.docker(t, "vm1", "network", "create", "onlyhere")
	_, err := c.tryMiniswarm(t, "vm1", "service", "create", "--detach", "--network", "onlyhere", image)
	if err == nil || !strings.Contains(err.Error(), "network onlyhere cannot be used with services") {
		t.Errorf("a service on a network of the engine: %v", err)
	}
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "seen", "--constraint", "node.hostname==vm2",
		"--network", "tools", "--network", "name=copies,alias=near", "--publish", "8093:8000", image)
	task := c.waitRunning(t, "seen", 1)[0]

	c.docker(t, "vm2", "create", "--name", "own", "--network", "tools", image)
	c.docker(t, "vm2", "network", "connect", "--alias", "later", "tools", "own")
	c.docker(t, "vm2", "start", "own")
	_, err = c.tryDocker(t, "vm2", "network", "connect", "tools", "own")
	if err == nil || !strings.Contains(err.Error(), "own is already attached to network tools") {
		t.Errorf("a second connection: %v", err)
	}
	for _, name := range []string{"later", "near"} {
		eventually(t, "the task reaches the alias "+name, stepTimeout, func() error {
			_, err := c.execIn(t.Context(), task, "get", "http://"+name+":8000/")
			return err
		})
	}
	eventually(t, "the published port answers on another node", stepTimeout, func() error {
		_, err := ask(t.Context(), c.addr("vm1", 8093))
		return err
	})
	const ps = "ps --format {{.Names}} --filter network="
	for command, want := range map[string]string{
		"inspect --format {{.NetworkSettings.Networks.tools.NetworkID}} own": id,
		"network inspect --format {{.Driver}}/{{.Scope}} copies":             "bridge/swarm",
		ps + id + " --filter is-task=false":                                  "own",
		ps + id + " --filter is-task=true":                                   "seen.1.",
		ps + bridge:                                                          "seen.1.",
	} {
		got := strings.Fields(c.docker(t, "vm2", strings.Fields(command)...))
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("docker %s: %q, want %s", command, got, want)
		}
	}

	c.docker(t, "vm2", "rm", "--force", "own")
	c.docker(t, "vm1", "service", "rm", "seen")
	eventually(t, "the node removes its networks", stepTimeout, func() error {
		out, err := c.Output(t.Context(), "vm2", "docker", "network", "ls")
		if strings.Contains(out, "copies") || strings.Contains(out, "tools") {
			return fmt.Errorf("the engine has:\n%s", out)
		}
		return err
	})
	c.docker(t, "vm1", "network", "rm", "tools", "copies", "onlyhere")
}
