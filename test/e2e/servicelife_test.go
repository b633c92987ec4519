package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// typed runs a miniswarm command line on vm1. Its words have no spaces.
func (c *testCluster) typed(t *testing.T, line string, more ...string) string {
	t.Helper()
	return c.miniswarm(t, "vm1", append(strings.Fields(line), more...)...)
}

// untilPrinted repeats a miniswarm command line until its output or its error matches.
func (c *testCluster) untilPrinted(t *testing.T, line, pattern string) {
	t.Helper()
	eventually(t, line+" prints "+pattern, stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, "vm1", strings.Fields(line)...)
		if !regexp.MustCompile(pattern).MatchString(fmt.Sprint(out, err)) {
			return fmt.Errorf("it printed %s (%v)", out, err)
		}
		return nil
	})
}

// The only replica of a service keeps running through updates that cannot work.
func TestUpdatesThatCannotWork(t *testing.T) {
	c := sharedCluster(t)
	push := func(tag string) {
		c.docker(t, "vm1", "tag", c.witness+":"+tag, c.witness+":moving")
		c.docker(t, "vm1", "push", "--quiet", c.witness+":moving")
	}
	push("1")
	file := writeFile(t, "content", "x")
	secret, config := c.typed(t, "secret create s1", file), c.typed(t, "config create c1", file)
	c.typed(t, "secret create s2", file)
	c.typed(t, "config create c2", file)
	c.typed(t, "service create -d --name w --constraint node.hostname==vm2 --update-monitor 1ms "+
		"--publish mode=host,published=9099,target=8000 --secret source=s1,target=k --config source=c1,target=/k",
		c.witness+":moving")
	before := c.waitRunning(t, "w", 1)

	c.untilPrinted(t, "service update --dry-run --image "+c.witness+":moving w", "1 task unchanged")
	push("2")
	c.untilPrinted(t, "service update --dry-run --image "+c.witness+":moving w", `stop.* w\.1`)
	c.untilPrinted(t, "service update --dry-run --image "+c.witness+":nosuch w", "neither in its registry")
	// On a busy machine the check may time out. The update is then accepted, and paused.
	out, err := c.tryDocker(t, "vm1", "service", "update", "--quiet", "--image", c.witness+":nosuch", "w")
	if t.Log(out, err); err == nil {
		t.Error("the update to a missing image succeeded")
	}
	c.typed(t, "service update -d --mount-add type=bind,source=/nosuch,target=/x --image "+c.witness+":2 w")
	c.waitUpdateState(t, "w", swarm.UpdateStatePaused)
	c.typed(t, "service update -d --mount-rm /x --update-order start-first --secret-rm "+secret+" --config-rm "+config+
		" --secret-add source=s2,target=k --config-add source=c2,target=/k w")
	const conflict = "start-first does not work with port 9099"
	if why := c.waitUpdateState(t, "w", swarm.UpdateStatePaused); !strings.Contains(why, conflict) {
		t.Errorf("the update's status: %s", why)
	}
	expectSameContainers(t, before, c.replicas(t, "w"))

	c.typed(t, "service update -d --update-order stop-first w")
	c.waitUpdateState(t, "w", swarm.UpdateStateCompleted)
	eventually(t, "the new replica has the port", stepTimeout, func() error {
		if a, err := ask(t.Context(), c.addr("vm2", 9099)); a.Version != "2" {
			return fmt.Errorf("the answer is %+v (%v)", a, err)
		}
		return nil
	})
}

// A node is drained and returns. The replica with a volume waits for it, and another one moves back by itself.
func TestANodeReturns(t *testing.T) {
	if os.Getenv("MINISWARM_TEST_ALL") != "1" {
		t.Skip("set MINISWARM_TEST_ALL=1 to run this test")
	}
	c := sharedCluster(t)
	c.typed(t, "update --rebalance auto --rebalance-after 2s")
	defer c.restoreLabels(t)
	c.typed(t, "service create -d --name db --mount source=kept,target=/data", c.witness+":1")
	c.typed(t, "service create -d --name web --replicas 3", c.witness+":1")
	home := c.waitRunning(t, "db", 1)[0].host
	c.waitRunning(t, "web", 3)
	c.typed(t, "service cp", writeFile(t, "note", "my data"), "db.1:/data/")
	c.typed(t, "service scale db=0")
	c.typed(t, "service scale db=1")
	c.typed(t, "node update --availability drain", home)
	c.untilPrinted(t, "service ps db", "waits for node "+home)
	c.waitRunningElsewhere(t, "web", 3, home)
	c.typed(t, "node update --availability active", home)
	c.untilPrinted(t, "service exec db /witness file /data/note", "my data")
	c.untilPrinted(t, "service ps --filter desired-state=running web", home+" +Running +Running")
	c.typed(t, "node update --availability drain", home)
	c.typed(t, "service update -d --stay-with-volumes=false db")
	c.waitRunningElsewhere(t, "db", 1, home)
}

func TestScheduledJobs(t *testing.T) {
	c := sharedCluster(t)
	c.typed(t, "service create --name often --schedule", "@every 2s", c.witness+":1", "say", "tick")
	c.typed(t, "stack deploy night --compose-file", writeFile(t, "compose.yml", `
services:
  backup:
    image: `+c.witness+`:1
    command: [exit, "3"]
    deploy:
      mode: replicated-job
      restart_policy: {condition: none}
      labels: {miniswarm.schedule: "0 3 29 2 *", miniswarm.schedule.timezone: Europe/Berlin}
`))
	c.untilPrinted(t, "service runs often", `(?s) complete .* complete `)
	c.untilPrinted(t, "service logs --raw often", `tick\ntick`)
	c.typed(t, "service rm often")
	c.untilPrinted(t, "service runs night_backup", `02-29 03:00:00 CET\nRUN.*\s*<nil>`)
	c.typed(t, "service update --force night_backup")
	c.untilPrinted(t, "service runs night_backup", `\n1 .* failed .*exit \(3\)`)
}
