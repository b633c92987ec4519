package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestEngineDNSSettingAndLostBridge(t *testing.T) {
	config := writeFile(t, "daemon.json", "{}")
	c := ownCluster(t, "settings", lab.Options{Nodes: 1, EngineArgs: []string{"--config-file", config}})
	ctx := t.Context()
	const reply = "192.0.2.7"
	setting := fmt.Appendf(nil, `{"dns": [%q]}`, c.dnsServer(t, reply))
	if err := os.WriteFile(config, setting, 0o644); err != nil {
		t.Fatal(err)
	}
	c.createCluster(t)
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "app")
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "w", "--network", "app", "-p", "8080:8000",
		"--restart-delay", "3s", c.witness+":1")
	first := c.waitRunning(t, "w", 1)[0]
	out := c.docker(t, "vm1", "exec", first.id, "/witness", "lookup", "intranet.example")
	if !strings.Contains(out, reply) {
		t.Errorf("the engine's name server was not asked: %s", out)
	}

	// The engine lists the networks, but their bridges are gone.
	c.docker(t, "vm1", "kill", first.id)
	for _, name := range []string{"app", "ingress"} {
		n, err := c.swarm("vm1").NetworkInspect(ctx, name, network.InspectOptions{Scope: "swarm"})
		if err != nil {
			t.Fatal(err)
		}
		c.runOn(t, "vm1", "ip", "link", "delete", plan.BridgeName(n.ID))
	}
	c.waitRouted(t, c.waitRunning(t, "w", 1), 8080, "vm1")
}
