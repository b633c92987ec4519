package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// composeProject is a project that only vm1 has, with each kind of mount. vm2 is idle, so the scheduler prefers it.
type composeProject struct {
	*testCluster
	t       *testing.T
	written string
}

// shell runs a script in the project's directory, and returns all that it has printed.
func (p *composeProject) shell(script string) string {
	p.t.Helper()
	out := p.runScript(p.t, "vm1", fmt.Sprintf(`exec 2>&1; mkdir -p /etc/blog; cd /etc/blog
miniswarm() { %s "$@"; }; compose() { %s "$@"; }
%s`, p.binary, composeProgram, script))
	p.t.Logf("$ %s\n%s", script, out)
	return out
}

// write appends a word in every mount of the running database, and expects all earlier words there.
func (p *composeProject) write(word string) {
	p.t.Helper()
	p.written += word
	got := p.shell(`cd /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -q -f label=role=db))/root
for dir in named bound anonymous declared; do printf ` + word + ` >>$dir/rows; cat $dir/rows; echo; done`)
	if want := strings.Repeat(p.written+"\n", 4); strings.TrimSpace(got) != strings.TrimSpace(want) {
		p.t.Fatalf("the mounts have %q, want %q", got, want)
	}
}

func newComposeProject(t *testing.T, name string) *composeProject {
	c := ownCluster(t, name, lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	p := &composeProject{testCluster: c, t: t}
	dockerfile := writeFile(t, "Dockerfile", fmt.Sprintf("FROM %s:1\nVOLUME /declared\n", c.witness))
	p.shell("DOCKER_BUILDKIT=0 docker build -q -t " + c.Registry() + "/unpushed:1 " + filepath.Dir(dockerfile))
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db:
    image: %s/unpushed:1
    restart: always
    labels: {role: db}
    volumes: ["rows:/named", "./data:/bound", /anonymous]
    deploy: {update_config: {monitor: 1s}}
  web:
    image: %s:1
    pull_policy: missing
    ports: ["8080:8000"]
    depends_on: [db]
    deploy: {update_config: {monitor: 1s}}
volumes: {rows: {}}
`, c.Registry(), c.witness))
	p.shell("cp " + file + " .; compose up -d")
	p.write("a")
	return p
}

func TestTakeOverAndGoBack(t *testing.T) {
	p := newComposeProject(t, "take")
	expectParts(t, p.shell("! miniswarm stack deploy --dry-run"), "volume blog_rows", "port 8080", "add --take-over")
	expectParts(t, p.shell("! miniswarm stack deploy other"), "/etc/blog/data", "add --take-over")
	p.shell("docker create --name backup --network blog_default -v blog_rows:/rows " + p.witness + ":1")
	expectParts(t, p.shell("! miniswarm stack deploy --take-over"), "also used by backup")
	p.shell("docker network disconnect blog_default backup; docker start backup")
	expectParts(t, p.shell("miniswarm stack deploy --take-over --dry-run"), "Would take over")
	p.write("b")

	expectParts(t, p.shell("miniswarm stack deploy --take-over"), "stack rm --wait blog", "compose.yml start")
	expectParts(t, p.shell("docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' blog-db-1"),
		"exited no")
	p.write("c")
	out := p.shell("miniswarm stack deploy; miniswarm stack deploy --take-over")
	expectParts(t, out, "unchanged")
	expectNone(t, out, "Updat")
	p.shell("sed -i 's/role: db/&, release: two/' compose.yml; miniswarm stack deploy")
	p.write("d")

	out = p.shell("miniswarm stack rm --wait blog; compose start")
	expectParts(t, out, "run 'docker compose -f compose.yml start' in /etc/blog on vm1")
	expectNone(t, out, "starts without", "Warning")
	p.expectDB("running unless-stopped")
	p.write("e")
}

func TestTakeOverAfterMistakes(t *testing.T) {
	p := newComposeProject(t, "retake")
	p.startSSHForKeys(t)
	p.giveKey(t, "ci", "--deploy", "blog")
	expectParts(t, p.shell("! miniswarm --host ssh://ci stack deploy"), "is running", "port 8080")
	expectParts(t, p.shell("! miniswarm --host ssh://ci stack deploy --take-over"), "deploy keys cannot")
	expectParts(t, p.shell("mkdir /etc/laptop; cp -r . /etc/laptop/blog; cd /etc/laptop/blog\n"+
		"! miniswarm stack deploy --take-over"), "deploy from /etc/blog")
	expectParts(t, p.shell("sed s/unpushed/missing/ compose.yml >bad.yml\n"+
		"! miniswarm stack deploy --take-over --resolve-image never -c bad.yml blog"), "nothing was stopped")
	p.write("b")

	expectParts(t, p.shell("compose stop; ! miniswarm stack deploy"), "is stopped", "anonymous volume /declared")
	expectParts(t, p.shell("sed 's|restart: always|entrypoint: /missing|' compose.yml >bad.yml\n"+
		"! miniswarm stack deploy --take-over -c bad.yml blog"), "stay stopped. To go back")
	p.shell("miniswarm stack deploy --take-over")
	p.write("c")

	// Without --wait, the data stays in the replica volumes. Nothing may delete it or start without it.
	p.shell("miniswarm service rm --wait blog_db blog_web; miniswarm stack rm blog")
	eventually(t, "the network is gone", stepTimeout, func() error {
		_, err := p.Output(t.Context(), "vm1", "sh", "-c", "! docker network inspect blog_default")
		return err
	})
	expectParts(t, p.shell("! miniswarm volume rm --force $(docker volume ls -q -f name=declared)"), "blog-db-1")
	expectParts(t, p.shell("! compose up -d --force-recreate"), "_data: no such file")
	p.shell("miniswarm stack deploy --take-over")
	p.write("d")

	p.shell("miniswarm stack rm --wait blog; compose up -d --force-recreate")
	p.write("e")
	p.shell("miniswarm stack deploy --take-over; compose rm --force --volumes; docker volume prune --force")
	p.write("f")
	expectNone(t, p.shell("miniswarm stack rm --wait blog >/dev/null; docker network ls"), "blog_default")
}

// takeOverApplication goes from Compose to a stack and back while a client writes. It logs the client's downtimes.
func takeOverApplication(t *testing.T, name string) {
	c := ownCluster(t, "takeapp", lab.Options{Nodes: 1, DiskMiB: 16 << 10, EngineOnDisk: true})
	w, site := newLifecycleOn(t, c, name), domainServices[name]
	w.access.domainPort = 8080
	w.change(t, edit{file: "compose.override.yml",
		new: fmt.Sprintf(`services: {%s: {ports: ["%d:%d"]}}`, site.service, w.access.domainPort, site.port)})
	w.change(t, edit{file: "compose.yml", old: "- db:/var", new: "- /var"}) // the database gets an anonymous volume
	w.compose(t, "up", "--detach", "--build")
	w.initFirstManager(t)
	w.startClient(t, true)
	defer w.records.stop()
	w.records.expectFaults()
	eventually(t, "the client works", appLimit, w.records.works(4))

	measure := func(step string, do func()) {
		w.records.take()
		do()
		eventually(t, "the client works after "+step, appLimit, w.records.works(4))
		fmt.Printf("| %s | downtime of %s | %.1f s |\n", name, step, w.records.take().away.Seconds())
		w.expectRecords(t)
	}
	miniswarm := func(args string) {
		t.Log(w.runScript(t, "vm1", fmt.Sprintf("cd %q; DOCKER_BUILDKIT=0 %s %s 2>&1", w.dir, w.binary, args)))
	}
	recreate := func() { w.compose(t, "up", "--detach", "--force-recreate") }
	measure("docker compose restart", func() { w.compose(t, "restart") })
	measure("docker compose up --force-recreate", recreate)
	measure("stack deploy --take-over", func() { miniswarm("stack deploy --take-over") })
	measure("going back", func() {
		miniswarm("stack rm --wait " + name)
		w.compose(t, "start")
	})
}
