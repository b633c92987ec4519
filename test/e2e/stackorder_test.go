package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// A deployment that waits for depends_on is overtaken. It writes nothing more, and says so.
func TestOvertakenDeploymentFails(t *testing.T) {
	c := sharedCluster(t)
	deploy := func(host, version string) (string, error) {
		// The first version never gets healthy, so its deployment waits until the second one has fixed that.
		file := writeFile(t, "compose.yml", fmt.Sprintf(`name: race
x-all: &all {image: "%s:1", environment: {W: "%s"}, deploy: {update_config: {monitor: 1ms}}}
services:
  slow:
    <<: *all
    healthcheck: {test: [CMD, /witness, exit, "%[2]s"], interval: 200ms, start_period: 1h, start_interval: 200ms}
  worker: {<<: *all, secrets: [key], depends_on: {slow: {condition: service_healthy}}}
secrets:
  key: {file: %s}
`, c.witness, version, writeFile(t, "key", version)))
		return c.tryMiniswarm(t, host, "stack", "deploy", "--rollback-on-failure", "-c", file)
	}
	var first sync.WaitGroup
	defer first.Wait()
	first.Go(func() {
		if out, err := deploy("vm1", "1"); !strings.Contains(fmt.Sprint(err), "overtaken by release 2 of stack race") {
			t.Errorf("the first deployment printed %s (%v)", out, err)
		}
	})
	c.untilPrinted(t, "service ps race_slow", "Starting")
	if out, err := deploy("vm1", "0"); err != nil {
		t.Error(out, err)
	}
	first.Wait()
	c.untilPrinted(t, "service inspect race_slow race_worker --format {{.Spec.TaskTemplate.ContainerSpec.Env}}",
		`^\[W=0\]\n\[W=0\]\n<nil>$`)
	c.untilPrinted(t, "stack history race --format {{.Release}}:{{.Outcome}}", `^1:interrupted\n2:succeeded\n<nil>$`)
	c.docker(t, "vm1", "stack", "rm", "race")
}

// A service goes back only when the one that it depends on is healthy again.
func TestRollbackKeepsTheOrderOfDependsOn(t *testing.T) {
	c := sharedCluster(t)
	for _, version := range []string{"1", "2"} {
		c.typed(t, "stack deploy -c", writeFile(t, "compose.yml", fmt.Sprintf(`name: order
x-all: &all {image: "%s:1", environment: {V: "%s"}, deploy: {update_config: {monitor: 1ms}}}
services:
  db: {<<: *all, healthcheck: {test: [CMD, /witness, exit, "0"], interval: 1s}}
  app: {<<: *all, depends_on: {db: {condition: service_healthy}}}
`, c.witness, version)))
	}
	c.typed(t, "stack rollback order")
	c.waitRunning(t, "order_app", 1)
	db, dbErr := c.tasks(t.Context(), "order_db")
	app, appErr := c.tasks(t.Context(), "order_app")
	if dbErr != nil || appErr != nil || len(db) != 1 || len(app) != 1 {
		t.Fatalf("db has the tasks %v (%v), app %v (%v)", db, dbErr, app, appErr)
	}
	if healthy, created := db[0].Status.Timestamp, app[0].CreatedAt; created.Before(healthy) {
		t.Errorf("app went back at %s, but db was healthy only at %s", created, healthy)
	}
	c.untilPrinted(t, "stack history order --format {{.Outcome}}:{{.Changes}}",
		`\nsucceeded:\(rollback to 1\) app, db: env V\n<nil>$`)
	c.docker(t, "vm1", "stack", "rm", "order")
}
