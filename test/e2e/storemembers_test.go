package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestStoreKeepsItsMajority(t *testing.T) {
	c := ownCluster(t, "store", lab.Options{Nodes: 3})
	c.createCluster(t)
	deploy := func(keys, firstMonitor string, flags ...string) []string {
		file := writeFile(t, "compose.yml", fmt.Sprintf(`name: store
x-member: &member {image: "%s:1", restart: always, stop_grace_period: 1s, %s}
services:
  db1: {<<: *member, volumes: ["data1:/data"], deploy: {update_config: {monitor: %s}}}
  db2: {<<: *member, volumes: ["data2:/data"]}
  db3: {<<: *member, volumes: ["data3:/data"], depends_on: [db1]}
volumes: {data1: {}, data2: {}, data3: {}}
`, c.witness, keys, firstMonitor))
		return append([]string{"stack", "deploy", "-c", file}, flags...)
	}
	member := func(n int) replica { return c.waitRunning(t, fmt.Sprint("store_db", n), 1)[0] }
	// inTurn reports whether the container of b was stopped only after a had started again. All hosts have one clock.
	inTurn := func(a, b replica) bool {
		old, err := c.engine(b.host).ContainerInspect(t.Context(), b.id)
		if err != nil {
			t.Fatal(err)
		}
		next, err := c.engine(a.host).ContainerInspect(t.Context(), a.id)
		if err != nil {
			t.Fatal(err)
		}
		stopped, _ := time.Parse(time.RFC3339Nano, old.State.FinishedAt)
		started, _ := time.Parse(time.RFC3339Nano, next.State.StartedAt)
		return stopped.After(started)
	}

	expectParts(t, c.printed(t, deploy("environment: [VERSION=1]", "5s")...), "Detected a replicated store")
	second, third := member(2), member(3)
	expectUntouched := func() {
		t.Helper()
		if member(2).id != second.id || member(3).id != third.id {
			t.Fatal("a second member was replaced:\n" + c.typed(t, "stack ps store"))
		}
	}
	out, err := c.tryMiniswarm(t, "vm1", deploy("command: [typo]", "5s", "--rollback-on-failure")...)
	t.Log(out, err)
	expectParts(t, fmt.Sprint(out, err), "was rolled back to release 1")
	expectUntouched()

	c.printed(t, deploy("command: [another-typo]", "5s", "--detach")...)
	c.untilPrinted(t, "service inspect -f {{.UpdateStatus.Message}} store_db3", "paused because the update of store_db1")
	expectUntouched()

	// The others wait for longer than a rollout may otherwise stand still.
	fixed := deploy("environment: [VERSION=2]", "35s")
	expectParts(t, c.printed(t, append(fixed, "--dry-run")...), "one at a time: store_db1, then store_db2, then store_db3")
	t.Log(c.printed(t, fixed...))
	if !inTurn(member(1), second) || !inTurn(member(2), third) {
		t.Error("members were down together:\n" + c.typed(t, "stack ps store"))
	}

	c.typed(t, "volume move store_data3 "+second.host)
	out, err = c.tryMiniswarm(t, "vm1", "doctor")
	expectParts(t, strings.Join(strings.Fields(fmt.Sprint(out, err)), " "), "2 of the 3 members",
		"volume move store_data2 "+third.host)
	second, third = member(2), member(3)
	t.Log(c.printed(t, "node", "update", "--availability", "drain", "--move-volumes", second.host))
	if !inTurn(member(2), third) && !inTurn(member(3), second) {
		t.Error("members were moved together:\n" + c.typed(t, "stack ps store"))
	}
}

// Only the label makes these services a store: they are two, and have different images and no volumes.
func TestSlowStoreTakesTurns(t *testing.T) {
	c := ownCluster(t, "slowstore", lab.Options{Nodes: 1})
	c.createCluster(t)
	secondImage := c.witness + ":1"
	deploy := func(first, second string) []string {
		return []string{"stack", "deploy", "--resolve-image", "never", "-c", writeFile(t, "compose.yml", fmt.Sprintf(`
name: slow
x-member: &member {restart: always, stop_grace_period: 1s, expose: [8000], labels: {miniswarm.store: db}}
services:
  ams: {<<: *member, image: "%s:1", %s}
  fra: {<<: *member, image: "%s", %s}
`, c.witness, first, secondImage, second))}
	}
	second := func() replica { return c.waitRunning(t, "slow_fra", 1)[0] }
	c.printed(t, deploy("environment: [VERSION=1]", "environment: [VERSION=1]")...)
	old := second()
	secondImage = c.witness + "-fork:1"
	if err := c.engine("vm1").ImageTag(t.Context(), c.witness+":1", secondImage); err != nil {
		t.Fatal(err)
	}

	const tooSlow = "environment: [LATE=55s], deploy: {labels: {miniswarm.update.ready-timeout: 40s}}"
	out, err := c.tryMiniswarm(t, "vm1", deploy(tooSlow, "environment: [VERSION=2]")...)
	if t.Log(out, err); err == nil {
		t.Error("the deployment succeeded")
	}
	c.untilPrinted(t, "service inspect -f {{.UpdateStatus.Message}} slow_fra",
		"once slow_ams works, run 'miniswarm service update slow_fra'")
	if second().id != old.id {
		t.Fatal("the last member was stopped")
	}
	c.waitRunning(t, "slow_ams", 1)
	if c.typed(t, "service update slow_fra"); second().id == old.id {
		t.Fatal("the update did not continue")
	}
	lookup := func(name string) string { return c.typed(t, "service exec slow_fra /witness lookup "+name) }
	if got, want := lookup("ams"), lookup("tasks.slow_ams"); got != want {
		t.Errorf("a member resolves its peer to %q, want %q", got, want)
	}

	// Like MinIO, the first member becomes healthy only when the second has the new version.
	const needsPeer = `healthcheck: {test: [CMD, /witness, get, "http://fra:9000/"], interval: 1s, timeout: 5s}`
	t.Log(c.printed(t, deploy(needsPeer, `environment: ["ALSO=:9000"]`)...))
}
