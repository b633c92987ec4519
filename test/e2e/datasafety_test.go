package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// deployFrom deploys a file from a directory of vm1, and returns all output.
func (c *testCluster) deployFrom(t *testing.T, dir, text string, wantCode int, flags ...string) string {
	t.Helper()
	const script = "mkdir -p %s; cd %[1]s; cp %s compose.yml; %s stack deploy %s 2>&1 && echo exit=0 || echo exit=$?"
	file := writeFile(t, "compose.yml", text)
	out := c.runScript(t, "vm1", fmt.Sprintf(script, dir, file, c.binary, strings.Join(flags, " ")))
	if t.Log(out); !strings.Contains(out, fmt.Sprint("exit=", wantCode)) {
		t.Fatalf("want exit code %d", wantCode)
	}
	return out
}

func TestReleasesAccountForAnImagesVolume(t *testing.T) {
	c := ownCluster(t, "dropped", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	s := &replicaStack{t: t, c: c}
	build := func(tag, lines string) string {
		file := writeFile(t, "Dockerfile", "FROM "+c.witness+":1\n"+lines)
		image, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(file), "dropped:"+tag)
		s.check(err)
		return image
	}
	old, next := build("1", "COPY Dockerfile /db/data/shipped\nVOLUME /db/data /empty"), build("2", "VOLUME /db")
	deploy := func(image, line string, wantCode int, flags ...string) string {
		const file = "services: {db: {image: '%s', user: '0', %s}}"
		return c.deployFrom(t, "/etc/app", fmt.Sprintf(file, image, line), wantCode, flags...)
	}
	expectData := func() {
		t.Helper()
		eventually(t, "another container runs", stepTimeout, func() error {
			all, err := c.checkConverged(t.Context(), "app_db", 1)
			if err != nil || all[0].id == s.db.id {
				return fmt.Errorf("%v %w", all, err)
			}
			s.db = all[0]
			return nil
		})
		expectParts(t, s.inside("cat db/data/dump db/data/shipped; stat -c owner=%u db/data"), "owner=999",
			"saved-by", "FROM")
	}
	const saves, note = "environment: {SAVE: /db/data/dump, DRAIN: 7s}", "volume at /db/data stays mounted"
	c.typed(t, "node update --availability pause vm2")
	deploy(old, saves, 0)
	s.db = c.waitRunning(t, "app_db", 1)[0]
	s.inside("chown 999 db/data")
	c.typed(t, "node update --availability active vm2")
	expectParts(t, deploy(next, "", 0), note)
	expectData()
	expectNone(t, s.inside("ls"), "empty")
	expectNone(t, deploy(next, "", 0)+deploy(next, "environment: [A=1]", 0), note, "set aside")
	expectData()
	c.typed(t, "node update --availability drain --move-volumes --wait vm1")
	expectData()
	s.check(c.Fail(t.Context(), "vm2"))
	s.check(c.Start(t.Context(), "vm2"))
	expectData()
	c.typed(t, "stack rollback app 1")
	expectData()

	const startsFirst = saves + ", deploy: {update_config: {order: start-first}, rollback_config: {order: start-first}}"
	export := regexp.MustCompile(`set aside.*'miniswarm (volume export \S+ -o) FILE`)
	s.inside(": >db/data/dump") // saving the same bytes again would be no write
	found := export.FindStringSubmatch(deploy(next, startsFirst, 0))
	if found == nil {
		t.Fatal("the release names no writes that were set aside")
	}
	c.untilPrinted(t, "volume ls -q", "-before-")
	expectParts(t, c.typed(t, found[1], "-"), "saved-by")
	c.exits(t, 0, "service restart app_db", "have set writes aside")
	const broken = "}, late: {image: '%s', command: [exit, '3'], depends_on: [db], " +
		"deploy: {restart_policy: {delay: 100ms}}"
	out := deploy(old, startsFirst+fmt.Sprintf(broken, old), 1)
	expectParts(t, out, "were set aside")
	expectNone(t, out, found[1])
	expectParts(t, c.run(t.Context(), t, "vm1", nil, "stack", "rollback", "app").err, "were set aside")
	expectNone(t, deploy(old, "command: [exit, '3']", 1), "start-first")
}

func TestDeploymentsRefuseToShareData(t *testing.T) {
	c := ownCluster(t, "share", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	file := func(db string, port int) string {
		return fmt.Sprintf("services: {%s: {image: '%s:1', volumes: ['./data:/data']}, "+
			"web: {image: '%[2]s:1', ports: ['%d:8000']}}", db, c.witness, port)
	}
	const shop, blog = "/etc/shop/docker", "/etc/blog/docker"
	c.deployFrom(t, shop, file("postgres", 8081), 0)
	for _, flags := range [][]string{{"--dry-run"}, nil} {
		expectParts(t, c.deployFrom(t, shop, file("pg", 8081), 1, flags...), "the same data in /data", "Nothing was")
		expectParts(t, c.deployFrom(t, blog, file("postgres", 8082), 1, flags...), "another directory", "Nothing was")
	}
	c.deployFrom(t, blog, file("postgres", 8082), 0, "--dry-run", "docker")
	c.deployFrom(t, "/etc/ci/docker", file("postgres", 8081), 0, "--dry-run")
	c.deployFrom(t, shop, file("pg", 8081), 0, "--prune")

	t.Run("SQLite file", func(t *testing.T) {
		const notes = "/etc/notes"
		c.runScript(t, "vm1", `mkdir -p /etc/notes/data; cd /etc/notes; touch new.db; echo other >bolt.db
			printf 'SQLite format 3\0' | tee state data/state >/etc/state`)
		mounts := func(list string) string {
			return fmt.Sprintf("services: {app: {image: '%s:1', volumes: [%s]}}", c.witness, list)
		}
		for _, source := range []string{"./state", "/etc/state", "./new.db", "/etc/missing.sqlite"} {
			for _, flags := range [][]string{nil, {"--send-files"}} {
				out := c.deployFrom(t, notes, mounts(source+":/app/db/file"), 1, flags...)
				expectParts(t, out, source+" is mounted as a single database file", "at /app/db,", "Nothing was")
			}
		}
		c.deployFrom(t, notes, mounts("./data:/app/db, ./state:/state:ro, ./bolt.db:/bolt.db"), 0)
	})
}

func TestTwoDrainsAtOnce(t *testing.T) {
	c := ownCluster(t, "drains", lab.Options{Nodes: 3, Managers: 1, Cluster: true})
	c.typed(t, "service create --name busy --replicas 3 --constraint node.hostname==vm1", c.witness+":1")
	mount := "--mount dst=/data,src=data " + c.witness + ":1"
	c.typed(t, "service create --name db "+mount)
	c.typed(t, "service create -d --name job --mode replicated-job "+mount) // the move waits for it
	c.untilPrinted(t, "service ps job --format {{.CurrentState}}", "Running")
	first := c.waitRunning(t, "db", 1)[0].host
	second := map[string]string{"vm2": "vm3", "vm3": "vm2"}[first] // it has fewer tasks than vm1
	const drain = "node update --availability drain --move-volumes "
	var drains sync.WaitGroup
	t.Cleanup(drains.Wait)
	drains.Go(func() {
		r := c.run(t.Context(), t, "vm1", nil, strings.Fields(drain+first)...)
		if t.Log(r.out + r.err); r.code != 0 || !strings.Contains(r.out, "is now on vm1") {
			t.Errorf("the drain of %s: exit code %d", first, r.code)
		}
	})
	c.untilPrinted(t, "volume ls", second)
	expectParts(t, c.typed(t, drain+second), "cancels the move")
	c.typed(t, "service rm job")
	drains.Wait()
	c.typed(t, "node update --availability active "+first)
	c.typed(t, "volume move data "+first)
}
