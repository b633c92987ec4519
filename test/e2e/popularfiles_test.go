package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// A stack of 0.6 keeps its containers through the upgrade, and then gets init services, pid: host and a long name.
func TestInitServicesHostPIDAndLongNames(t *testing.T) {
	const ignoresPID = level5Release
	c := ownCluster(t, "popular", lab.Options{Nodes: 1})
	c.downgrade(t, "vm1", releasedBinary(t, ignoresPID), ignoresPID)
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	// The worker listens only on loopback, so that nothing but the signal tells its exit with 0 from an init service's.
	text := `services:
  monitor: {image: IMAGE, pid: host, restart: always}
  worker: {image: IMAGE, environment: [BIND=127.0.0.1]}
`
	deploy := func(flags ...string) string {
		file := writeFile(t, "compose.yml", strings.ReplaceAll(text, "IMAGE", c.witness+":1"))
		out := c.printed(t, append([]string{"stack", "deploy", "-c", file, "app"}, flags...)...)
		t.Log(out)
		return out
	}
	docker := func(args ...string) string {
		t.Helper()
		return c.runOn(t, "vm1", append([]string{"docker"}, args...)...)
	}
	one := func(key string) replica { return c.waitRunning(t, compose.ServiceName("app", key), 1)[0] }
	deploy()
	before := []replica{one("monitor"), one("worker")}
	c.upgrade(t, "vm1", ignoresPID)
	c.waitUpgraded(t)
	file := writeFile(t, "compose.yml", strings.ReplaceAll(text, "IMAGE", c.witness+":1"))
	c.exits(t, 1, "stack deploy -c "+file+" app", "services.monitor.pid: each node", "--allow privileged")
	expectSameContainers(t, before, []replica{one("monitor"), one("worker")})

	c.miniswarm(t, "vm1", "node", "update", "--allow", "privileged", "vm1")
	long := strings.Repeat("consumer-", 6) + "metrics"
	c.miniswarm(t, "vm1", "service", "rm", "app_worker") // only a new service may be an init service
	text += `  base: {image: IMAGE, command: exit 0}
  migrate: {image: IMAGE, command: work 7s, depends_on: [` + long + `]}
  ` + long + ": {image: IMAGE}\n"
	expectNone(t, deploy(), "ignored", "started again")
	const rights = "{{.HostConfig.PidMode}} {{.HostConfig.Privileged}}"
	expectParts(t, docker("inspect", "-f", rights, one("monitor").id), "host false")
	eventually(t, "the long name resolves", stepTimeout, func() error {
		_, err := c.lookup(t.Context(), one("worker"), long)
		return err
	})
	c.waitEnded(t, "app_migrate", 1, swarm.TaskStateComplete)

	ctx := t.Context()
	for what, interrupt := range map[string]func(id string) error{
		"docker stop": func(id string) error { docker("stop", id); return nil },
		"an engine restart": func(string) error {
			return errors.Join(c.StopEngine(ctx, "vm1"), c.StartEngine(ctx, "vm1"))
		},
		"a reboot": func(string) error { // in the order of systemd
			return errors.Join(c.StopDaemon(ctx, "vm1"), c.StopEngine(ctx, "vm1"),
				c.StartEngine(ctx, "vm1"), c.StartDaemon(ctx, "vm1"))
		},
	} {
		old := one("worker")
		if err := interrupt(old.id); err != nil {
			t.Fatal(err)
		}
		expectParts(t, docker("inspect", "-f", "code {{.State.ExitCode}}", old.id), "code 0")
		if one("worker").id == old.id {
			t.Errorf("%s has not stopped the worker", what)
		}
	}
	deploy("--detach")
	c.waitEnded(t, "app_base", 1, swarm.TaskStateComplete)
	c.waitEnded(t, "app_migrate", 1, swarm.TaskStateComplete)
	expectNone(t, c.run(t.Context(), t, "vm1", nil, "doctor").out, "app_base", "app_migrate")

	text = strings.Replace(text, "exit 0", "say again", 1)
	text = strings.Replace(text, "work 7s", "work 7s, restart: always", 1)
	deploy("--detach")
	c.untilPrinted(t, "service ps -q app_migrate", `^(\w+\n){3}`) // it is repeated now
	c.waitEnded(t, "app_base", 2, swarm.TaskStateComplete)

	broken := writeFile(t, "compose.yml", "services:\n  worker: {image: "+c.witness+":1, command: exit 0}\n"+
		"  monitor: {image: "+c.witness+":1, pid: host, restart: always}\n")
	for range 2 {
		if out, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "--prune", "-c", broken, "app"); err == nil {
			t.Fatalf("a release in which the worker exits at once succeeds:\n%s", out)
		}
	}
}
