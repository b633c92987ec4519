package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/lab"
)

// An image's VOLUME and a mounted file keep what tasks wrote, from a container of 0.6 until the replica moves.
func TestImplicitData(t *testing.T) {
	c := ownCluster(t, "implicit", lab.Options{Nodes: 2})
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range c.hosts {
		c.downgrade(t, h.Name, releasedBinary(t, level5Release), level5Release)
	}
	c.typed(t, "init --dispatcher-heartbeat 20s") // see allowSilence
	c.miniswarm(t, "vm2", "join", "--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	c.typed(t, "update --task-history-limit 0")
	images := make(map[int]string)
	for _, version := range []int{1, 2} {
		file := writeFile(t, "Dockerfile",
			fmt.Sprintf("FROM %s:1\n# image-%d\nCOPY Dockerfile /data/shipped\nVOLUME /data /empty\n", c.witness, version))
		image, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(file), fmt.Sprint("implicit:", version))
		check(err)
		images[version] = image
	}
	mode := "replicated"
	deploy := func(version int, entrypoint, order string, wantCode int) string {
		t.Helper()
		file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db:
    image: %s
    entrypoint: %s
    volumes: ["./app.conf:/app.conf", "./app.db:/app.db"]
    deploy:
      mode: %s
      update_config: {order: %s, monitor: 1s, failure_action: rollback}
      restart_policy: {delay: 100ms}
`, images[version], entrypoint, mode, order))
		c.runScript(t, "vm1", fmt.Sprintf("mkdir -p /etc/app; cd /etc/app; cp %s compose.yml; "+
			"echo conf-%d >app.conf; echo laptop-%[2]d >app.db", file, version))
		s := c.run(t.Context(), t, "vm1", nil, "stack", "deploy", "--send-files", "-c", "/etc/app/compose.yml", "app")
		if s.code != wantCode {
			t.Fatalf("%+v", s)
		}
		return s.out + s.err
	}
	c.typed(t, "node update --availability pause vm1") // the data belongs on the worker, whose absence is noticed
	deploy(1, "null", "stop-first", 0)
	c.typed(t, "node update --availability active vm1")
	db := c.waitRunning(t, "app_db", 1)[0]
	write := func(text string) {
		c.runScript(t, db.host, fmt.Sprintf("cd /proc/$(docker inspect -f {{.State.Pid}} %s)/root; "+
			"echo rows-%s >data/rows; echo db-%[2]s >app.db", db.id, text))
	}
	expectNext := func(parts ...string) string {
		t.Helper()
		eventually(t, "another container runs", stepTimeout, func() error {
			all, err := c.checkConverged(t.Context(), "app_db", 1)
			if err != nil || all[0].id == db.id {
				return fmt.Errorf("%v %w", all, err)
			}
			db = all[0]
			return nil
		})
		out := c.runScript(t, db.host,
			"r=/proc/$(docker inspect -f {{.State.Pid}} "+db.id+")/root; cat $r/data/* $r/app.*")
		expectParts(t, out, parts...)
		return out
	}
	expectNoVolumes := func(host string) {
		t.Helper()
		eventually(t, host+" has no volumes", stepTimeout, func() error {
			if out := strings.TrimSpace(c.runScript(t, host, "docker volume ls -q")); out != "" {
				return fmt.Errorf("it has %s", out)
			}
			return nil
		})
	}
	write("a")
	for _, h := range c.hosts {
		c.upgrade(t, h.Name, level5Release)
	}
	c.waitAllReady(t)
	c.untilPrinted(t, "rebalance --dry-run app_db", "would lose its data")
	expectParts(t, deploy(1, "null", "stop-first", 0), "app_db is unchanged")

	out := deploy(2, "null", "stop-first", 0)
	expectParts(t, out, "/app.db has data that tasks wrote, so the project's changed file is NOT deployed",
		"Edits NOT deployed: app_db:/app.db")
	expectParts(t, c.typed(t, "stack history app"), "withheld edits: app_db:/app.db")
	expectNone(t, out, "/app.conf has", "/data has")
	expectNext("rows-a", "db-a", "image-2", "conf-2")
	c.typed(t, "stack rollback app")
	expectNext("rows-a", "db-a", "image-1", "conf-1")
	expectParts(t, c.typed(t, "service run app_db file /app.db"), "laptop-1")

	expectParts(t, deploy(1, "[/missing]", "start-first", 1), "gets only a copy")
	expectSameContainers(t, []replica{db}, c.waitRunning(t, "app_db", 1))
	write("b")
	c.runScript(t, db.host, "docker kill "+db.id)
	expectNext("rows-b", "db-b")
	deploy(2, "null", "start-first", 0)
	expectNext("rows-b", "db-b", "image-2")
	deploy(2, "[/witness, no-such-command]", "stop-first", 1)
	expectNext("rows-b", "db-b")

	check(c.StopEngine(t.Context(), db.host))
	c.untilPrinted(t, "service ps --no-trunc app_db", "which has the data in /app.db, /data:")
	check(c.StartEngine(t.Context(), db.host))
	expectNext("rows-b", "db-b")

	// The container outlasts a slow restart of the daemon, and its data outlasts a reboot without systemd.
	c.typed(t, "update --dispatcher-heartbeat 1s")
	check(c.StopDaemon(t.Context(), db.host))
	c.untilPrinted(t, "service ps --no-trunc app_db", "its daemon is stopped")
	expectParts(t, c.printed(t, "node", "update", "--availability", "drain", "--dry-run", db.host), "start it again")
	check(c.StartDaemon(t.Context(), db.host))
	expectSameContainers(t, []replica{db}, c.waitRunning(t, "app_db", 1))
	check(c.StopDaemon(t.Context(), db.host))
	check(c.Fail(t.Context(), db.host))
	c.untilPrinted(t, "service ps --no-trunc app_db", "its daemon is stopped")
	check(c.Start(t.Context(), db.host))
	expectNext("rows-b", "db-b")

	c.waitForOutput(t, "vm1", "doctor", "app_db has data at /app.db")
	const loss = "app_db.1 loses its data in /app.db, /data when"
	home := db.host
	c.typed(t, "update --task-history-limit 5") // the old container stays from now on
	for _, flag := range []string{"--dry-run", "--wait"} {
		expectParts(t, c.printed(t, "node", "update", "--availability", "drain", flag, home), loss)
	}
	expectNone(t, expectNext("laptop-2"), "rows")
	c.typed(t, "node update --availability active", home)
	expectNone(t, c.printed(t, "node", "update", "--availability", "drain", db.host), "loses")
	expectNone(t, expectNext("laptop-2"), "rows")

	write("c")
	check(c.Fail(t.Context(), home))
	check(c.Start(t.Context(), home))
	expectNext("rows-c", "db-c")
	c.typed(t, "service scale --detach app_db=0")
	expectNoVolumes(home)
	c.typed(t, "service scale --detach app_db=1")
	expectNone(t, expectNext("laptop-2"), "rows")
	c.typed(t, "stack rm --wait app")

	mode = "global" // the other node is still drained
	deploy(1, "null", "stop-first", 0)
	expectNext("image-1")
	write("d")
	deploy(2, "null", "stop-first", 0)
	expectNext("rows-d", "db-d", "image-2")
	c.typed(t, "stack rm --wait app")
	for _, h := range c.hosts {
		expectNoVolumes(h.Name)
	}
}
