package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// replicaStack is a stack whose one service has an image's volumes, a build directory and two writable files.
type replicaStack struct {
	t      *testing.T
	c      *testCluster
	images map[int]string
	mode   string
	db     replica
}

// newReplicaStack starts a cluster of a release, or of this version for "", and deploys on its worker.
func newReplicaStack(t *testing.T, release string) *replicaStack {
	c := ownCluster(t, "replica"+release[:min(2, len(release))], lab.Options{Nodes: 2})
	s := &replicaStack{t: t, c: c, images: make(map[int]string), mode: "replicated"}
	for _, h := range c.hosts {
		if release != "" {
			c.downgrade(t, h.Name, releasedBinary(t, release), release)
		}
	}
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "eth0",
		"--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	c.typed(t, "update --task-history-limit 0")
	for _, version := range []int{1, 2} {
		file := writeFile(t, "Dockerfile", fmt.Sprintf("FROM %s:1\n# image-%d\nCOPY Dockerfile /data/shipped\n"+
			"COPY Dockerfile /unwritten/\nVOLUME /data /unwritten\n", c.witness, version))
		image, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(file), fmt.Sprint("replica:", version))
		s.check(err)
		s.images[version] = image
	}
	c.typed(t, "node update --availability pause vm1") // the worker's absence is noticed
	s.deploy(1, "null", "stop-first", 0)
	c.typed(t, "node update --availability active vm1")
	s.expectNext("image-1", "conf-1", "laptop-1")
	return s
}

func (s *replicaStack) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *replicaStack) deploy(version int, entrypoint, order string, wantCode int) string {
	s.t.Helper()
	file := writeFile(s.t, "compose.yml", fmt.Sprintf(`services:
  db:
    image: %s
    entrypoint: %s
    volumes: ["./app.conf:/app.conf", "./app.db:/app.db", /.next]
    deploy:
      mode: %s
      update_config: {order: %s, monitor: 1s, failure_action: rollback}
      restart_policy: {delay: 100ms}
`, s.images[version], entrypoint, s.mode, order))
	s.c.runScript(s.t, "vm1", fmt.Sprintf("mkdir -p /etc/app; cd /etc/app; cp %s compose.yml; "+
		"echo conf-%d >app.conf; echo laptop-%[2]d >app.db", file, version))
	r := s.c.run(s.t.Context(), s.t, "vm1", nil, "stack", "deploy", "--send-files", "-c", "/etc/app/compose.yml", "app")
	if r.code != wantCode {
		s.t.Fatalf("%+v", r)
	}
	return r.out + r.err
}

// inside runs a script in the root directory of the replica's container.
func (s *replicaStack) inside(script string) string {
	s.t.Helper()
	return s.c.runScript(s.t, s.db.host,
		"set -e; cd /proc/$(docker inspect -f {{.State.Pid}} "+s.db.id+")/root; "+script)
}

func (s *replicaStack) write(text string) {
	s.inside(fmt.Sprintf("echo rows-%s >data/rows; echo db-%[1]s >app.db; echo page-%[1]s >.next/page", text))
}

func (s *replicaStack) expectNext(parts ...string) string {
	s.t.Helper()
	eventually(s.t, "another container runs", stepTimeout, func() error {
		all, err := s.c.checkConverged(s.t.Context(), "app_db", 1)
		if err != nil || all[0].id == s.db.id {
			return fmt.Errorf("%v %w", all, err)
		}
		s.db = all[0]
		return nil
	})
	out := s.inside("grep -r . data unwritten .next app.*")
	expectParts(s.t, out, parts...)
	return out
}

// volume waits until the cluster lists a volume, and returns its name.
func (s *replicaStack) volume(pattern string) string {
	s.t.Helper()
	pattern = `(?m)app_db\.1_` + pattern + `-\w+$`
	s.c.untilPrinted(s.t, "volume ls -q", pattern)
	return regexp.MustCompile(pattern).FindString(s.c.typed(s.t, "volume ls -q"))
}

func (s *replicaStack) export(pattern string) string {
	s.t.Helper()
	return s.c.typed(s.t, "volume export -o -", s.volume(pattern))
}

func TestReplicaVolumesPassToTheNextContainer(t *testing.T) {
	s := newReplicaStack(t, "")
	c := s.c
	s.inside("echo conf-1 >app.conf; echo 7 >unwritten/server.pid")
	s.write("a")
	expectParts(t, s.export("data")+s.export("app-db"), "rows-a", "db-a")
	expectNone(t, c.typed(t, "volume ls"), "app-conf", "unwritten", "next")
	c.runScript(t, s.db.host, "docker volume prune -af || docker volume prune -f; docker kill "+s.db.id)
	expectNone(t, s.expectNext("rows-a", "db-a", "page-a"), "server.pid")

	s.inside("echo rewritten >app.conf; echo copied >data/index.php")
	out := s.deploy(2, "null", "stop-first", 0)
	expectParts(t, out, "/app.db has data that tasks wrote, so the project's changed file is NOT deployed",
		"Edits NOT deployed: app_db:/app.db", `such as "index.php"`, "volume rm --force "+s.volume("data"),
		"kept as volume "+s.volume(`app-conf-\w+-before`))
	expectParts(t, c.typed(t, "stack history app"), "withheld edits: app_db:/app.db")
	expectParts(t, s.export(`app-conf-\w+-before`), "rewritten")
	expectNone(t, s.expectNext("rows-a", "db-a", "image-2", "conf-2"), "image-1", "page-a")
	c.typed(t, "stack rollback app")
	expectNone(t, s.expectNext("rows-a", "db-a", "image-1", "conf-1"), "image-2")
	expectParts(t, c.typed(t, "service run app_db file /app.db"), "laptop-1")

	expectParts(t, s.deploy(1, "[/missing]", "start-first", 1), "gets only a copy")
	expectSameContainers(t, []replica{s.db}, c.waitRunning(t, "app_db", 1))
	s.write("b")
	c.runScript(t, s.db.host, "docker kill "+s.db.id)
	s.expectNext("rows-b", "db-b")
	s.deploy(2, "null", "start-first", 0)
	expectNone(t, s.expectNext("rows-b", "db-b", "image-2"), "image-1")
	s.deploy(2, "[/witness, no-such-command]", "stop-first", 1)
	s.expectNext("rows-b", "db-b")

	s.check(c.Fail(t.Context(), s.db.host))
	s.check(c.Start(t.Context(), s.db.host))
	s.expectNext("rows-b", "db-b")
	c.typed(t, "node update --availability drain --move-volumes --wait vm2")
	s.expectNext("rows-b", "db-b", "conf-2")
	s.deploy(1, "null", "stop-first", 0)
	expectNone(t, s.expectNext("rows-b", "db-b", "conf-1"), "image-2")
	c.typed(t, "stack rm --wait app")

	s.mode = "global" // the other node is still drained
	s.deploy(1, "null", "stop-first", 0)
	expectNone(t, s.expectNext("image-1"), "rows")
	s.write("d")
	s.deploy(2, "null", "stop-first", 0)
	s.expectNext("rows-d", "db-d", "image-2")
	c.typed(t, "leave --force")
	left := c.runScript(t, "vm1", "docker volume ls -q")
	expectParts(t, left, "app_db.0_data", "app_db.0_app-db")
	expectNone(t, left, "app_db.0_unwritten", "app_db.0_app-conf", "next")
}

// Redis is such a program.
func TestADrainKeepsWhatAReplicaSavesWhenItStops(t *testing.T) {
	s := newReplicaStack(t, "")
	c := s.c
	c.typed(t, "node update --availability drain --wait vm2") // nothing is saved, so the replica moves
	s.expectNext()
	c.typed(t, "node update --availability active vm2")
	c.typed(t, "service update --user 0 --env-add SAVE=/data/dump --env-add DRAIN=2s app_db")
	expectNone(t, s.expectNext(), "saved-by")

	r := c.run(t.Context(), t, "vm1", nil, "node", "update", "--availability", "drain", "--wait", "vm1")
	if r.code == 0 {
		t.Fatalf("the replica has left its data: %+v", r)
	}
	expectParts(t, r.err, "app_db.1 cannot run: its volume "+s.volume("data"))
	c.typed(t, "node update --availability drain --move-volumes --wait vm1")
	s.expectNext("saved-by")
}

// upgradeWithData writes under a release, and checks that the running container's data is a volume afterward.
func upgradeWithData(t *testing.T, release string) *replicaStack {
	s := newReplicaStack(t, release)
	s.write("a")
	for _, h := range s.c.hosts {
		s.c.upgrade(t, h.Name, release)
	}
	s.c.waitUpgraded(t)
	expectParts(t, s.export("data")+s.export("app-db"), "rows-a", "db-a")
	expectNone(t, s.c.typed(t, "volume ls"), "app-conf", "unwritten", "next")
	s.c.runScript(t, s.db.host, "docker volume prune -af || docker volume prune -f")
	expectParts(t, s.deploy(1, "null", "stop-first", 0), "app_db is unchanged")
	s.deploy(1, "[/missing]", "start-first", 1)
	expectSameContainers(t, []replica{s.db}, s.c.waitRunning(t, "app_db", 1))
	s.write("b")
	return s
}

// 0.7 is the last release whose containers have real anonymous volumes.
func TestReplicaVolumesOfAnOldServiceMove(t *testing.T) {
	s := upgradeWithData(t, level6Release)
	s.c.typed(t, "node update --availability drain --move-volumes --wait vm2")
	s.expectNext("rows-b", "db-b", "conf-1")
	expectParts(t, s.c.typed(t, "volume export -o - --node vm2", s.volume("data")), "rows-b")
}

// A service from before 0.8 waits for its data, as newer ones do.
func TestReplicaVolumesOfAnOldServiceOutlastRestarts(t *testing.T) {
	s := upgradeWithData(t, level5Release)
	c, host := s.c, s.db.host
	expectNone(t, s.deploy(2, "null", "stop-first", 0), "/app.conf has", "/data has")
	expectNone(t, s.expectNext("rows-b", "db-b", "image-2", "conf-2"), "image-1")
	eventually(t, "the anonymous volumes are gone", stepTimeout, func() error {
		if left := strings.Fields(c.runScript(t, host, "docker volume ls -q | grep -v ^app_db || true")); len(left) > 0 {
			return fmt.Errorf("%s has %v", host, left)
		}
		return nil
	})

	s.check(c.StopEngine(t.Context(), host))
	c.untilPrinted(t, "service ps --no-trunc app_db", "which has its volume .*Docker Engine does not answer")
	s.check(c.StartEngine(t.Context(), host))
	s.expectNext("rows-b", "db-b")

	c.typed(t, "update --dispatcher-heartbeat 1s")
	s.check(c.StopDaemon(t.Context(), host))
	c.waitNodeState(t, host, "Down")
	s.check(c.StartDaemon(t.Context(), host))
	expectSameContainers(t, []replica{s.db}, c.waitRunning(t, "app_db", 1))
	s.check(c.StopDaemon(t.Context(), host))
	s.check(c.Fail(t.Context(), host))
	c.untilPrinted(t, "service ps --no-trunc app_db", "which has its volume .*the node is down")
	s.check(c.Start(t.Context(), host))
	s.expectNext("rows-b", "db-b")

	c.exits(t, 1, "node update --availability drain --wait "+host, "app_db.1 cannot run")
	c.typed(t, "node update --availability active", host)
	s.expectNext("rows-b", "db-b")
}
