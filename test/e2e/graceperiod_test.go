package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
)

func TestStopFirstWaitsForALongGracePeriod(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--name", "slow", "--stop-grace-period", "3m", "--env", "DRAIN=70s",
		c.witness+":1")
	old := c.waitRunning(t, "slow", 1)[0]
	ctx, cancel := context.WithTimeout(t.Context(), 2*stepTimeout)
	defer cancel()
	out, err := c.Output(ctx, "vm1", c.binary, "service", "update", "--env-rm=DRAIN", "--stop-grace-period=1s", "slow")
	if err != nil {
		t.Fatal(out, err)
	}
	expectNoOverlap(t, c, old, c.waitRunning(t, "slow", 1)[0])
}

func TestAWorkerFinishesItsJobAndAKillIsShown(t *testing.T) {
	s := newRealStack(t, "queue", "nginx:1.26")
	const worker = `image: "${HUB}/nginx:1.26", stop_signal: SIGTERM, ` +
		`command: [sh, -c, "trap 'sleep 15; exit 0' TERM; sleep 1d & wait"]`
	s.write(t, "compose.yml", `services:
  plain: {`+worker+`}
  init: {`+worker+`, init: true}
  short: {`+worker+`, stop_grace_period: 3s}
  deaf: {image: "${HUB}/nginx:1.26", stop_signal: SIGTERM, command: [sleep, 1d]}
`)
	if out, err := s.deploy(t, "--detach"); err != nil {
		t.Fatal(out, err)
	}
	want := map[string]string{
		"queue_plain": "shutdown",
		"queue_init":  "shutdown",
		"queue_short": "killed after its grace period of 3s while it handled the stop signal",
		"queue_deaf":  "killed after its grace period of 10s",
	}
	old := map[string]replica{}
	for name := range want {
		old[name] = s.waitRunning(t, name, 1)[0]
	}
	for name := range want {
		s.miniswarm(t, "vm1", "service", "update", "-d", "--force", "--entrypoint", "sleep", "--args", "1d",
			"--stop-grace-period", "2s", name)
	}
	awaitMessage := func(service, want string) {
		t.Helper()
		eventually(t, "a task of "+service+" says "+want, stepTimeout, func() error {
			options := swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", service))}
			tasks, err := s.swarm("vm1").TaskList(t.Context(), options)
			var messages []string
			for _, task := range tasks {
				messages = append(messages, task.Status.Message)
			}
			if !slices.Contains(messages, want) {
				return fmt.Errorf("the messages are %q (%v)", messages, err)
			}
			return nil
		})
	}
	awaitMessage("queue_plain", "stopping: its process has up to 2m0s to exit")
	for name, message := range want {
		awaitMessage(name, message)
		s.waitUpdateState(t, name, swarm.UpdateStateCompleted)
	}
	for _, name := range []string{"queue_plain", "queue_init"} {
		expectNoOverlap(t, s.testCluster, old[name], s.waitRunning(t, name, 1)[0])
	}
	expectParts(t, s.miniswarm(t, "vm1", "service", "ps", "--no-trunc", "queue_short"), want["queue_short"])
}
