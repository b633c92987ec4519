package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// A stack with a quick migration goes through a new version, a repeated deployment, a rollback, a migration that
// fails for a passing reason, and a broken version that is deployed again and again.
func TestDeployingAgain(t *testing.T) {
	c := sharedCluster(t)
	stack := func(version int, migrate, web string) string {
		return writeFile(t, "compose.yml", fmt.Sprintf(`
version: "3.8"
services:
  migrate:
    image: %[1]s:1
    command: %[3]s
    environment: {V: "%[2]d"}
    deploy: {restart_policy: {condition: none}}
  web:
    image: %[1]s:1
    command: %[4]s
    environment: {V: "%[2]d"}
    ports: ["8080:8000"]
    deploy: {replicas: 2}
    depends_on: {migrate: {condition: service_completed_successfully}}
`, c.witness, version, migrate, web))
	}
	deploy := func(file string) { t.Helper(); c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, "s") }
	deployFails := func(file string) {
		t.Helper()
		if out, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "-c", file, "s"); err == nil {
			t.Fatalf("the deployment has succeeded:\n%s", out)
		}
	}
	migrations := func() int { return len(strings.Fields(c.miniswarm(t, "vm1", "service", "ps", "-q", "s_migrate"))) }

	deploy(stack(1, "say done", "[]"))
	second := stack(2, "say done", "[]")
	deploy(second)
	c.waitUpdateState(t, "s_web", swarm.UpdateStateCompleted)
	c.docker(t, "vm1", "service", "update", "--detach", "s_web")
	deploy(second)
	if n := migrations(); n != 2 {
		t.Errorf("%d runs of the migration for two versions", n)
	}
	if out, err := c.tryMiniswarm(t, "vm1", "doctor"); strings.Contains(fmt.Sprint(out, err), "s_migrate") {
		t.Errorf("doctor names the completed migration:\n%s\n%v", out, err)
	}
	c.miniswarm(t, "vm1", "service", "rollback", "--detach", "s_web")
	c.waitUpdateState(t, "s_web", swarm.UpdateStateRollbackCompleted)
	const env = "{{.Spec.TaskTemplate.ContainerSpec.Env}}"
	expectParts(t, c.docker(t, "vm1", "service", "inspect", "-f", env, "s_web"), "V=1")

	// The migration fails until a service that it needs responds.
	before := c.waitRunning(t, "s_web", 2)
	broken := stack(3, "get http://needed:8000/", "boom")
	deployFails(broken)
	expectSameContainers(t, before, c.replicas(t, "s_web"))
	expectParts(t, c.miniswarm(t, "vm1", "service", "explain", "s_migrate"), "s_migrate.1 is no longer restarted")
	listed, err := c.Output(t.Context(), "vm1", "sh", "-c", c.binary+" service ls 2>&1; "+c.binary+" doctor 2>&1; true")
	expectParts(t, fmt.Sprint(listed, err), "s_migrate: 1 replica is no longer restarted",
		"1 replica no longer restarted: task failed")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "needed", "--network", "s_default", c.witness+":1")
	c.waitRunning(t, "needed", 1)

	// Now it passes, and web crashes. However often that is tried, the second replica stays.
	deployFails(broken)
	c.waitUpdateState(t, "s_web", swarm.UpdateStatePaused)
	if n := migrations(); n != 4 {
		t.Errorf("%d runs of the migration, want 4", n)
	}
	plain := writeFile(t, "plain.yml", strings.ReplaceAll(readFile(t, broken), "    depends_on", "#"))
	deployWithDocker := func() {
		// An update of the migration ends a monitor period after its task, so later than the deployment that failed.
		eventually(t, "the migration is not being updated", stepTimeout, func() error {
			s, _, err := c.swarm("vm1").ServiceInspectWithRaw(t.Context(), "s_migrate", swarm.ServiceInspectOptions{})
			if err == nil && s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStateUpdating {
				return fmt.Errorf("its status is %+v", s.UpdateStatus)
			}
			return err
		})
		c.docker(t, "vm1", "stack", "deploy", "-c", plain, "s")
	}
	for name, retry := range map[string]func(){
		"the same file":          func() { deployFails(broken) },
		"another broken version": func() { deployFails(stack(4, "say done", "boom")) },
		"the docker command":     deployWithDocker,
	} {
		retry()
		c.waitUpdateState(t, "s_web", swarm.UpdateStatePaused)
		if !slices.ContainsFunc(c.replicas(t, "s_web"), func(r replica) bool { return slices.Contains(before, r) }) {
			t.Fatalf("%s: the healthy replica has stopped", name)
		}
	}

	// A rollback returns to the version that worked. The last broken one then stops only one replica again.
	deployFails(stack(5, "say done", "boom"))
	c.miniswarm(t, "vm1", "service", "rollback", "--detach", "s_web")
	c.waitUpdateState(t, "s_web", swarm.UpdateStateRollbackCompleted)
	expectParts(t, c.docker(t, "vm1", "service", "inspect", "-f", env, "s_web"), "V=1")
	before = c.waitRunning(t, "s_web", 2)
	deployFails(stack(5, "say done", "boom"))
	if !slices.ContainsFunc(c.replicas(t, "s_web"), func(r replica) bool { return slices.Contains(before, r) }) {
		t.Error("both replicas have stopped for a version that had failed")
	}
}

func TestDrainsUseUpNoAttempts(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "a", "--restart-max-attempts", "1", c.witness+":1")
	for range 3 {
		host := c.waitRunning(t, "a", 1)[0].host
		c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", "--wait", host)
		c.miniswarm(t, "vm1", "node", "update", "--availability", "active", host)
	}
	c.waitRunning(t, "a", 1)
}

// On a full network, each new task needs the address of an old one.
func TestUpdateOnAFullNetwork(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "--subnet", "10.78.0.0/29", "tiny")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "f", "--network", "tiny", "--replicas", "2",
		"--constraint", "node.hostname!=vm3", c.witness+":1")
	before := c.waitRunning(t, "f", 2)
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--args", "boom", "--health-cmd", "false", "f")
	c.waitUpdateState(t, "f", swarm.UpdateStatePaused)
	if !slices.ContainsFunc(c.replicas(t, "f"), func(r replica) bool { return slices.Contains(before, r) }) {
		t.Error("both replicas were stopped")
	}
}
