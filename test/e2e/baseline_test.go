package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// None of these services has a health check.
func TestReleasesAreComparedWithTheLastGoodOne(t *testing.T) {
	c := ownCluster(t, "baseline", lab.Options{Nodes: 2})
	c.createCluster(t)
	deploy := func(t *testing.T, stack, service string, flags ...string) []string {
		file := writeFile(t, "compose.yml", fmt.Sprintf("services: {app: {image: '%s:1', %s}}", c.witness, service))
		return append([]string{"stack", "deploy", "-c", file, stack}, flags...)
	}
	history := func(t *testing.T, stack, want string) {
		t.Helper()
		c.untilPrinted(t, "stack history "+stack+" --format {{.Outcome}}", "^"+strings.ReplaceAll(want, " ", `\n`)+`\n<nil>$`)
	}
	restartLeader := func(t *testing.T) {
		c.restartAfter(t, "vm1", "true")
		c.waitAllReady(t)
	}

	t.Run("a site", func(t *testing.T) {
		site := func(env string) string {
			return "environment: [" + env + "], deploy: {labels: {miniswarm.domain: 'site.test:8000'}}"
		}
		c.miniswarm(t, "vm1", deploy(t, "site", site(""))...)
		c.miniswarm(t, "vm1", deploy(t, "site", site("BROKEN=404"), "--detach")...)
		restartLeader(t)
		history(t, "site", "succeeded failed")
		c.untilPrinted(t, "doctor", "the update of site_app is paused: .*404")

		c.failure(t, deploy(t, "site", site("BROKEN=mostly"), "--rollback-on-failure"),
			"500", "was rolled back to release 1")
		c.failure(t, []string{"stack", "rollback", "site", "2"}, "returns 404 Not Found, but returned 200 OK before")
		c.failure(t, []string{"stack", "rollback", "site", "2"}, "returns 404 Not Found") // with nothing to change
		history(t, "site", "succeeded failed failed succeeded failed")
	})

	t.Run("a backend", func(t *testing.T) {
		backend := func(node, late, timeout string) []string {
			return deploy(t, "back", fmt.Sprintf("expose: [8001], environment: [LATE=%s], deploy: {labels: "+
				"{miniswarm.update.ready-timeout: '%s'}, placement: {constraints: [node.hostname==%s]}}", late, timeout, node))
		}
		// Each good release changes the node, because a row is printed only if it is new.
		expectParts(t, c.miniswarm(t, "vm1", backend("vm1", "1s", "5m")...), "vm1    staying up")
		expectParts(t, c.miniswarm(t, "vm1", backend("vm2", "0s", "5m")...), "vm2    staying up")
		c.failure(t, backend("vm2", "1h", "4s"), "nothing listens on port 800")
		restartLeader(t) // no replica is left to observe
		c.failure(t, backend("vm2", "2h", "4s"), "nothing listens on port 800")

		expectParts(t, c.miniswarm(t, "vm1", backend("vm1", "2h", "off")...), "vm1    staying up")
		expectParts(t, c.miniswarm(t, "vm1", backend("vm2", "3h", "4s")...), "vm2    staying up")
	})

	t.Run("a step that fails later", func(t *testing.T) {
		out := c.miniswarm(t, "vm1", deploy(t, "step", "restart: 'no', command: [work, 1h]")...)
		if !strings.Contains(out, "Still running: step_app") {
			t.Errorf("the output does not name the step:\n%s", out)
		}
		step := c.waitRunning(t, "step_app", 1)[0]
		c.runOn(t, step.host, "docker", "kill", "--signal", "QUIT", step.id)
		history(t, "step", "failed")
	})
}
