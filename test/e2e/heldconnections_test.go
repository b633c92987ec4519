package e2e

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/lab"
)

const heldFile = `services:
  db:
    image: %[1]s
    %[2]s
    environment: {LATE: 2s}
    ports: ["8080:8000"]
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 2s}, restart_policy: {delay: %[3]s}}
  client:
    image: %[1]s
    command: [relay, "http://db:8000/"]
    ports: ["8090:8000"]
    deploy: {mode: global}
volumes:
  data:
`

// New connections to the only replica wait during planned changes, at its published port and by its name.
func TestConnectionsWait(t *testing.T) {
	c := ownCluster(t, "held", lab.Options{Nodes: 2})
	c.createCluster(t)
	deploy := func(line, restartDelay string) []string {
		file := writeFile(t, "compose.yml", fmt.Sprintf(heldFile, c.witness+":1", line, restartDelay))
		return []string{"stack", "deploy", "--rollback-on-failure", "-c", file, "app"}
	}
	run := func(t *testing.T, args ...string) { c.miniswarm(t, "vm1", args...) }
	published, byName := c.addr("vm2", 8080), c.addr("vm1", 8090)
	addrs := []string{c.addr("vm1", 8080), published, byName}
	run(t, deploy("", "1h")...)
	for _, addr := range addrs {
		eventually(t, "db responds", stepTimeout, func() error {
			_, err := ask(t.Context(), addr)
			return err
		})
	}

	for _, s := range []scenario{
		{"update", func(t *testing.T) { run(t, deploy("labels: {version: two}", "1h")...) }},
		{"move", func(t *testing.T) {
			other := map[string]string{"vm1": "vm2", "vm2": "vm1"}[c.waitRunning(t, "app_db", 1)[0].host]
			run(t, "volume", "move", "app_data", other)
		}},
		{"crash and rollback", func(t *testing.T) { c.failure(t, deploy(`command: [exit, "3"]`, "1s")) }},
	} {
		t.Run(s.name, func(t *testing.T) {
			old := c.waitRunning(t, "app_db", 1)[0]
			p := startProbe(t, addrs...)
			s.do(t)
			if c.waitRunning(t, "app_db", 1)[0].id == old.id {
				t.Error("the replica was not replaced")
			}
			p.expectNoFailures(t, s.name)
		})
	}

	// A hold would end with a refusal too, so the wait must be shorter.
	expectRefusals := func(t *testing.T) {
		eventually(t, "connections are refused", protocol.HandoverLimit*2/3, func() error {
			if _, err := ask(t.Context(), published); !errors.Is(err, syscall.ECONNREFUSED) {
				return fmt.Errorf("at the published port: %v", err)
			}
			if _, err := ask(t.Context(), byName); err == nil || !strings.Contains(err.Error(), "502 Bad Gateway") {
				return fmt.Errorf("by name: %v", err)
			}
			return nil
		})
	}
	t.Run("crash", func(t *testing.T) {
		db := c.waitRunning(t, "app_db", 1)[0]
		if err := c.engine(db.host).ContainerKill(t.Context(), db.id, "KILL"); err != nil {
			t.Fatal(err)
		}
		expectRefusals(t)
	})
	t.Run("no replicas", func(t *testing.T) {
		run(t, "service", "update", "--force", "app_db")
		run(t, "service", "scale", "app_db=0")
		expectRefusals(t)
	})
}

const checksCacheFile = `services:
  cache:
    image: %[1]s
    environment: {LATE: %[2]s}
    expose: [8000]
  site:
    image: %[1]s
    ports: ["8080:8000"]
    healthcheck: {test: [CMD, /witness, get, "http://cache:8000/"], interval: 2s, timeout: 2s, start_period: 1m}
`

func TestAHeldConnectionDoesNotKillItsClient(t *testing.T) {
	c := ownCluster(t, "client", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	deploy := func(startTime string) {
		file := writeFile(t, "compose.yml", fmt.Sprintf(checksCacheFile, c.witness+":1", startTime))
		c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, "app")
	}
	deploy("0s")
	site := c.waitRunning(t, "app_site", 1)[0]
	p := startProbe(t, c.addr("vm1", 8080))
	deploy("18s")
	p.expectNoFailures(t, "update of the cache")
	if c.waitRunning(t, "app_site", 1)[0].id != site.id {
		t.Fatal("the site was replaced")
	}
	c.miniswarm(t, "vm1", "service", "scale", "app_cache=0")
	eventually(t, "the site is stopped as unhealthy", 2*stepTimeout, func() error {
		if have, err := c.engine("vm1").ContainerInspect(t.Context(), site.id); err != nil || !have.State.Running {
			return err
		}
		return errors.New("it still runs")
	})
}
