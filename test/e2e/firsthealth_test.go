package e2e

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestFirstHealthCheck(t *testing.T) {
	c := ownCluster(t, "firsthealth", lab.Options{Nodes: 1})
	c.createCluster(t)
	// deploy returns the command for a stack with one service. keys and deployKeys are in YAML's flow style.
	deploy := func(t *testing.T, stack, image, keys, deployKeys string) []string {
		file := writeFile(t, "compose.yml",
			fmt.Sprintf("services:\n  web: {image: %q, %s, deploy: {%s}}\n", image, keys, deployKeys))
		return []string{"stack", "deploy", "-c", file, stack}
	}
	const brief = "update_config: {monitor: 1s}"
	checked := c.witness + ":h1"

	t.Run("a ready program gets traffic", func(t *testing.T) {
		dockerfile := writeFile(t, "Dockerfile", "FROM "+c.witness+":1\n"+
			`HEALTHCHECK --interval=1h --retries=1 CMD ["/witness", "get", "http://127.0.0.1:8000/healthz"]`)
		image, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(dockerfile), "hourly:1")
		if err != nil {
			t.Fatal(err)
		}
		engine, err := c.engine("vm1").ServerVersion(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if versions.LessThan(engine.Version, "25") {
			out := c.printed(t, deploy(t, "old", image, "healthcheck: {interval: 15s}", brief)...)
			t.Log(out)
			expectParts(t, out, "checked only every 15s", "Docker Engine 25")
			return
		}
		for i, late := range []time.Duration{0, 2500 * time.Millisecond, 3200 * time.Millisecond} {
			stack, port := fmt.Sprint("early", i), 8080+i
			keys := fmt.Sprintf(`environment: [LATE=%s], ports: ["%d:8000"]`, late, port)
			c.printed(t, append(deploy(t, stack, image, keys, brief), "--detach")...)
			eventually(t, "the published port responds", stepTimeout, func() error {
				_, err := ask(t.Context(), c.addr("vm1", port))
				return err
			})
			served := time.Now()
			have, err := c.engine("vm1").ContainerInspect(t.Context(), c.waitRunning(t, stack+"_web", 1)[0].id)
			if err != nil {
				t.Fatal(err)
			}
			started, _ := time.Parse(time.RFC3339Nano, have.State.StartedAt)
			t.Logf("from ready to traffic: %s", served.Sub(started)-late)
		}
	})

	t.Run("a slow start is not killed", func(t *testing.T) {
		out := c.printed(t, deploy(t, "slow", checked, "environment: [LATE=15s]", brief)...)
		t.Log(out)
		if out := c.printed(t, "service", "ps", "slow_web"); strings.Contains(out, "Failed") {
			t.Errorf("it was stopped:\n%s", out)
		}
	})

	t.Run("a slower release gets the ready timeout", func(t *testing.T) {
		c.printed(t, deploy(t, "slower", checked, "environment: [LATE=0s]", brief)...)
		c.printed(t, deploy(t, "slower", checked, "environment: [LATE=15s]", brief)...)
	})

	t.Run("a bad update fails at the timeout", func(t *testing.T) {
		const timeout = brief + ", labels: [miniswarm.update.ready-timeout=12s]"
		c.printed(t, deploy(t, "bad", checked, `ports: ["8090:8000"]`, timeout)...)
		// The image's check asks a port on which this version does not listen.
		bad := deploy(t, "bad", checked, `ports: ["8090:9000"], command: "hold :9000"`, timeout)
		for range 2 {
			c.failure(t, bad, "paused", "not healthy in time", "ready-timeout", "connection refused")
		}
		if conn, err := net.DialTimeout("tcp", c.addr("vm1", 8090), time.Second); err == nil {
			conn.Close()
			t.Error("the unhealthy replica gets traffic")
		}
		c.printed(t, "stack", "rollback", "bad")
		expectParts(t, c.printed(t, "service", "ps", "--no-trunc", "bad_web"), "unhealthy container")
	})

	t.Run("a first deployment fails at the timeout", func(t *testing.T) {
		c.failure(t, deploy(t, "never", checked, "environment: [LATE=1h], stop_grace_period: 1s",
			"labels: [miniswarm.update.ready-timeout=12s]"), "did not become ready", "unhealthy", "ready-timeout")
	})

	t.Run("other services fail as in Swarm", func(t *testing.T) {
		c.failure(t, strings.Fields("service create --name plain --label com.docker.stack.namespace=other "+
			"--restart-condition none --update-ready-timeout 1h "+checked+" hold :9000"), "unhealthy container")
	})
}
