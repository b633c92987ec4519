package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A release's outcome depends on what it has changed, and a migration's on its exit code.
func TestExitsThatFailNoRelease(t *testing.T) {
	c := ownCluster(t, "exits", lab.Options{Nodes: 1})
	c.createCluster(t)
	deploy := func(t *testing.T, stack string, services ...string) []string {
		text := "services:\n  " + strings.ReplaceAll(strings.Join(services, "\n  "), "WITNESS", c.witness)
		return []string{"stack", "deploy", "--rollback-on-failure", "-c", writeFile(t, "compose.yml", text), stack}
	}
	web := func(version int, keys string) string {
		return fmt.Sprintf(`web: {image: "WITNESS:1", environment: [V=%d], stop_grace_period: 1s, %s}`, version, keys)
	}
	kill := func(t *testing.T, service string) {
		if err := c.engine("vm1").ContainerKill(t.Context(), c.waitRunning(t, service, 1)[0].id, "KILL"); err != nil {
			t.Fatal(err)
		}
	}
	awaitOutput := func(t *testing.T, want string, command ...string) {
		eventually(t, "the output has "+want, stepTimeout, func() error {
			if out := c.printed(t, command...); !strings.Contains(out, want) {
				return fmt.Errorf("it is:\n%s", out)
			}
			return nil
		})
	}

	// This subtest mostly waits, so the others run meanwhile.
	outlast := func(t *testing.T) {
		step := `step: {image: "WITNESS:1", restart: "no", `
		if os.Getenv("MINISWARM_TEST_ALL") != "1" { // the default takes five minutes
			step += "deploy: {labels: [miniswarm.update.ready-timeout=10s]}, "
		}
		c.printed(t, deploy(t, "long", web(1, ""), step+"command: work 1s}")...)
		awaitOutput(t, "Complete", "service", "ps", "long_step")
		for _, version := range []int{2, 3} {
			out := c.printed(t, deploy(t, "long", web(version, ""), step+"command: work 1h}")...)
			expectParts(t, out, "Still running: long_step")
		}
		kill(t, "long_step")
		awaitOutput(t, "3 failed", "stack", "history", "--format", "{{.Release}} {{.Outcome}}", "long")
		retry := deploy(t, "long", web(3, ""), step+"command: work 1h}")
		retry[slices.Index(retry, "--rollback-on-failure")] = "--dry-run"
		expectParts(t, c.printed(t, retry...), "start  long_step")
		c.failure(t, []string{"stack", "rollback", "long"}, "may be a worker", "rollback long 2", "rollback long 1")
		expectParts(t, c.printed(t, "stack", "rollback", "long", "1"), "long_step is not run again")
		c.waitRunning(t, "long_step", 0)
		expectParts(t, c.printed(t, "stack", "rollback", "long", "2"), "long_step is restored as a worker")
		c.waitRunning(t, "long_step", 1)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() { t.Run("a migration outlasts its ready timeout", outlast) })

	t.Run("a long restart delay", func(t *testing.T) {
		const hourly = `hourly: {image: "WITNESS:1", command: work 1s, deploy: {restart_policy: {delay: 1h}}}`
		for version := range 2 {
			c.printed(t, deploy(t, "cron", hourly, web(version, "depends_on: [hourly]"))...)
		}
		c.printed(t, "service", "update", "--env-add", "V=2", "cron_hourly")
	})

	t.Run("an existing problem", func(t *testing.T) {
		const worker = `worker: {image: "WITNESS:1", deploy: {restart_policy: {delay: 1h}}}`
		c.printed(t, deploy(t, "old", worker, web(1, ""))...)
		kill(t, "old_worker")
		awaitOutput(t, "Failed", "service", "ps", "old_worker")
		expectParts(t, c.printed(t, deploy(t, "old", worker, web(2, ""))...), "Warning: service old_worker is unchanged")
	})

	t.Run("an inherited health check", func(t *testing.T) {
		const check = `image: "WITNESS:h1", healthcheck: {interval: 1s, retries: 1, start_period: 1ms, start_interval: 1s}`
		migrate := func(lasts string) string {
			return `migrate: {` + check + `, restart: "no", command: work ` + lasts +
				`, deploy: {labels: [miniswarm.update.ready-timeout=off]}}`
		}
		after := web(1, "depends_on: {migrate: {condition: service_completed_successfully}}")
		const worker = `worker: {command: work 1h, restart: always, stop_grace_period: 1s, `
		c.printed(t, deploy(t, "app", migrate("6s"), after, worker+`image: "WITNESS:1"}`)...)
		const brief = ", deploy: {labels: [miniswarm.update.ready-timeout=10s]}}"
		c.failure(t, deploy(t, "app", migrate("7s"), after, worker+check+brief),
			"service app_worker", "the image's HEALTHCHECK", "healthcheck.disable")
		expectNone(t, c.printed(t, "service", "ps", "app_migrate"), "Failed")
	})

	t.Run("a rollback waits for a migration", func(t *testing.T) {
		c.printed(t, deploy(t, "late", web(1, ""))...)
		const step = `step: {image: "WITNESS:1", restart: "no", command: work 1h}`
		broken := deploy(t, "late", step, web(2, `entrypoint: /missing, restart: "no"`))
		var command sync.WaitGroup
		t.Cleanup(command.Wait)
		command.Go(func() {
			_, err := c.tryMiniswarm(t, "vm1", broken...)
			expectParts(t, fmt.Sprint(err), "was rolled back")
		})
		awaitOutput(t, "failed", "stack", "history", "late")
		time.Sleep(5 * time.Second) // no rollback may begin
		kill(t, "late_step")
		command.Wait()
	})

	t.Run("a migration that nothing depends on", func(t *testing.T) {
		migrate := func(work string) []string {
			return deploy(t, "lone", `migrate: {image: "WITNESS:1", restart: "no", command: work `+work+`}`)
		}
		c.printed(t, migrate("1s")...)
		awaitOutput(t, "Complete", "service", "ps", "lone_migrate")
		isRollbackFlag := func(arg string) bool { return arg == "--rollback-on-failure" }
		withoutRollback := slices.DeleteFunc(migrate("15s 3"), isRollbackFlag)
		for range 2 {
			c.failure(t, withoutRollback, "service lone_migrate", "exit (3)")
		}
		expectParts(t, c.printed(t, migrate("15s")...), "for its exit", "1/1 complete")

		c.printed(t, slices.Insert(withoutRollback, 2, "--detach")...)
		awaitOutput(t, "Running", "service", "ps", "--filter", "desired-state=running", "lone_migrate")
		c.failure(t, migrate("15s 3"), "exit (3)", "Rolling back stack lone to release 3")
	})

	t.Run("a migration is retried after the next release", func(t *testing.T) {
		const step = `step: {image: "WITNESS:1", restart: on-failure`
		detached := func(services ...string) {
			command := deploy(t, "retry", services...)
			command[slices.Index(command, "--rollback-on-failure")] = "--detach"
			c.printed(t, command...)
		}
		history := []string{"stack", "history", "--format", "{{.Release}} {{.Outcome}}", "retry"}
		c.printed(t, deploy(t, "retry", web(1, ""), step+", command: work 1s}")...)
		awaitOutput(t, "Complete", "service", "ps", "retry_step")
		detached(web(2, ""), step+"}")
		awaitOutput(t, "2 succeeded", history...)
		detached(web(3, `entrypoint: /missing, restart: "no"`), step+"}")
		awaitOutput(t, "3 failed", history...)
		kill(t, "retry_step")
		awaitOutput(t, "2 failed", history...)
		eventually(t, "release 2 recovers", stepTimeout, func() error {
			// The step exits with 0 once it handles the signal. If it has just exited, the request fails.
			for _, r := range c.replicas(t, "retry_step") {
				_ = c.engine("vm1").ContainerKill(t.Context(), r.id, "TERM")
			}
			if out := c.printed(t, history...); !strings.Contains(out, "2 succeeded") {
				return fmt.Errorf("the history is:\n%s", out)
			}
			return nil
		})
		expectParts(t, c.printed(t, "stack", "rollback", "retry"), "to release 2")
	})

	t.Run("a failure action waits for a migration", func(t *testing.T) {
		const rollsBack = "deploy: {update_config: {failure_action: rollback}}"
		// Without depends_on, web might be waiting for the step, and its crashes would not count yet.
		const step = `step: {image: "WITNESS:1", restart: "no", command: work 1h, depends_on: [web]}`
		c.printed(t, deploy(t, "due", web(1, rollsBack), step)...)
		c.printed(t, "service", "update", "--detach", "--entrypoint", "/missing", "due_web")
		awaitOutput(t, "when the migration due_step has exited", "service", "inspect", "due_web")
		kill(t, "due_step")
		awaitOutput(t, "rollback_completed", "service", "inspect", "due_web")
	})

	t.Run("a timeout does not interrupt a migration", func(t *testing.T) {
		c.printed(t, deploy(t, "slow", web(1, ""))...)
		slow := deploy(t, "slow", `step: {image: "WITNESS:1", restart: "no", command: work 1h}`,
			web(2, "depends_on: {step: {condition: service_completed_successfully}}"))
		c.failure(t, append(slow, "--timeout", "20s"), "was not rolled back", "migration slow_step is still running")
		c.waitRunning(t, "slow_step", 1)
	})

	waiting.Wait() // the power loss would end its migration too
	t.Run("a power loss ends a migration", func(t *testing.T) {
		const step = `step: {image: "WITNESS:1", restart: "no", command: work `
		history := []string{"stack", "history", "--format", "{{.Release}} {{.Outcome}}", "boot"}
		c.printed(t, deploy(t, "boot", step+"1s}")...)
		awaitOutput(t, "Complete", "service", "ps", "boot_step")
		detached := deploy(t, "boot", step+"1h}")
		detached[slices.Index(detached, "--rollback-on-failure")] = "--detach"
		c.printed(t, detached...)
		awaitOutput(t, "2 succeeded", history...)
		inject(t, c.Fail, "vm1")
		inject(t, c.Start, "vm1")
		c.waitAllReady(t)
		awaitOutput(t, "2 failed", history...)
		expectParts(t, c.printed(t, "stack", "rollback", "boot", "2"), "boot_step is not run again")
	})
}
