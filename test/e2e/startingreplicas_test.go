package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Each member is healthy only while it reaches the other one by name.
const membersFile = `services:
  a:
    image: %[1]s
    healthcheck: {test: [CMD, /witness, get, "http://b:8000/"], interval: 1s, timeout: 1m, start_period: 10m}
    deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname==vm1]}}
  b:
    image: %[1]s
    healthcheck: {test: [CMD, /witness, get, "http://a:8000/"], interval: 1s, timeout: 1m, start_period: 10m}
    deploy: {update_config: {monitor: 1s}, endpoint_mode: dnsrr, placement: {constraints: [node.hostname==vm2]}}
`

func TestStartingReplicas(t *testing.T) {
	c := ownCluster(t, "starting", lab.Options{Nodes: 2})
	c.createCluster(t)
	run := func(t *testing.T, format string, args ...any) string {
		t.Helper()
		return c.miniswarm(t, "vm1", strings.Fields(fmt.Sprintf(format, args...))...)
	}
	run(t, "network create --driver overlay back")

	t.Run("members find each other", func(t *testing.T) {
		for _, tag := range []string{":1", ":2"} {
			file := writeFile(t, "compose.yml", fmt.Sprintf(membersFile, c.witness+tag))
			run(t, "stack deploy --timeout 3m -c %s members", file)
		}
		run(t, "stack rm members")
	})

	t.Run("a backend that listens late", func(t *testing.T) {
		dockerfile := writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nEXPOSE 8000\n")
		image, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(dockerfile), "backend:1")
		if err != nil {
			t.Fatal(err)
		}
		run(t, "service create --name php --replicas 2 --network back --update-monitor 1s --rollback-monitor 1s %s",
			image)
		run(t, "service create -d --name client --network back -p 8090:8000 %s:1 load http://php:8000/", c.witness)
		client := c.waitRunning(t, "client", 1)[0]
		before := updateTable{c}.counts(t, 0)
		run(t, "service update --env-add LATE=4s php")
		run(t, "service update --env-rm LATE php")
		run(t, "service rollback php")

		run(t, "service update -d --env-add LATE=1h php")
		eventually(t, "the replica that is held back is in tasks.php", stepTimeout, func() error {
			out := run(t, "service ps --no-trunc php")
			found, err := c.lookup(t.Context(), client, "tasks.php")
			if len(found) != 2 || !strings.Contains(out, "not ready yet: nothing listens on port 8000") {
				return fmt.Errorf("it has %v (%v)\n%s", found, err, out)
			}
			return nil
		})
		if n := (updateTable{c}).counts(t, 0); n.Failed != before.Failed || n.Asked == before.Asked {
			t.Errorf("the client had %+v, and has %+v", before, n)
		}
		run(t, "service rm php client")
	})

	t.Run("a rollback from a version with one more port", func(t *testing.T) {
		run(t, "service create --name web -p 8080:8000 -p 9090:9090 --update-monitor 1s --rollback-monitor 1s %s:1",
			c.witness)
		run(t, "service update --env-add ALSO=:9090 web")
		run(t, "service rollback --timeout 2m web")
	})

	t.Run("the only replica outlives its timeout", func(t *testing.T) {
		c.failure(t, strings.Fields("service update --env-add LATE=1h --update-ready-timeout 15s web"),
			"--update-ready-timeout off web", "not ready after 15s", "off web' accepts it")
		if out := run(t, "service ps web"); strings.Contains(out, "Failed") {
			t.Errorf("it was stopped:\n%s", out)
		}
		if out := run(t, "service exec web /witness say inside"); !strings.Contains(out, "inside") {
			t.Errorf("exec in the starting replica: %s", out)
		}
		run(t, "service update --timeout 2m --update-ready-timeout off web")
	})
}
