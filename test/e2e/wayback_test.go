package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// expectDB checks the state and the restart policy of Compose's database.
func (p *composeProject) expectDB(want string) {
	p.t.Helper()
	expectParts(p.t, p.shell("docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' blog-db-1"), want)
}

func TestAFailedTakeoverGoesBack(t *testing.T) {
	p := newComposeProject(t, "goback")
	const list = "docker ps -q | sort; miniswarm service ls -q"
	before := p.shell(list)
	for _, failure := range []struct{ line, flags string }{
		{"entrypoint: /missing", ""},
		{"healthcheck: {test: [CMD, /missing], start_period: 1h}", "--timeout 10s"},
	} {
		out := p.shell("sed 's|pull_policy: missing|" + failure.line + "|' compose.yml >bad.yml\n" +
			"! miniswarm stack deploy --take-over --rollback-on-failure -c bad.yml blog " + failure.flags)
		expectParts(t, out, "blog on vm1 is running again")
		expectNone(t, out, "stay stopped")
		if after := p.shell(list); after != before {
			t.Fatalf("running: %s, want %s", after, before)
		}
		p.expectDB("running always")
		p.write("b")
	}

	// The time limit expires while a container ignores its stop signal.
	p.shell(`sed -i 's|pull_policy: missing|&\n    stop_signal: SIGWINCH\n    stop_grace_period: 15s|' compose.yml
compose up -d`)
	const lastStart = "docker inspect -f {{.State.StartedAt}} blog-web-1"
	before = p.shell(lastStart)
	expectParts(t, p.shell("! miniswarm stack deploy --take-over --rollback-on-failure --timeout 10s"), "is running again")
	expectNone(t, p.shell(lastStart), before)

	out := p.shell("compose kill web; sed -i /stop_/d compose.yml; miniswarm stack deploy --take-over\n" +
		"sed 's|pull_policy: missing|entrypoint: /missing|' compose.yml >bad.yml\n" +
		"! miniswarm stack deploy --take-over --rollback-on-failure -c bad.yml blog")
	expectParts(t, out, "rolled back to release")
	p.expectDB("exited no")
	p.write("c")
}

func TestTheWayBackRestoresNetworksAndDoesNoHarm(t *testing.T) {
	c := ownCluster(t, "wayback", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	p := &composeProject{testCluster: c, t: t}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db:
    image: %s:1
    restart: always
    volumes: ["rows:/rows"]
    networks: {default: {aliases: [sql], ipv4_address: 172.16.238.9}, back: {}}
    deploy: {update_config: {monitor: 1s}}
volumes: {rows: {}}
networks:
  default: {ipam: {config: [{subnet: 172.16.238.0/24}]}, driver_opts: {com.docker.network.bridge.name: br-blog}}
  back: {internal: true}
`, c.witness))
	const describe = `docker network inspect -f '{{.Labels}} {{.Internal}} {{.Driver}}' blog_default blog_back
docker inspect -f '{{.Id}} {{with .NetworkSettings.Networks.blog_default}}{{.IPAddress}} {{.Aliases}}{{end}}' blog-db-1`
	p.shell("cp " + file + " .; compose up -d")
	before := p.shell(describe)
	eventually(t, "the leader knows the project's route", stepTimeout, func() error {
		out := p.shell("cp compose.yml /etc/other.yml\n" +
			"miniswarm stack deploy --dry-run -c /etc/other.yml other >/dev/null || true")
		if !strings.Contains(out, "overlaps with route") {
			return errors.New(out)
		}
		return nil
	})
	expectParts(t, p.shell("! miniswarm stack deploy"), "add --take-over")
	p.shell("miniswarm stack deploy --take-over --dry-run; miniswarm stack deploy --take-over")

	p.startSSHForKeys(t)
	p.giveKey(t, "ci", "--deploy", "blog")
	expectParts(t, p.shell("miniswarm --host ssh://ci stack rm --wait blog"), "as an administrator")
	p.expectDB("exited no")
	expectNone(t, p.shell("miniswarm stack rm --wait blog"), "at the next boot")
	p.expectDB("exited unless-stopped")
	p.shell("miniswarm stack deploy")
	p.expectDB("exited no")

	expectParts(t, p.shell("miniswarm volume move blog_rows vm2; miniswarm stack rm --wait blog"), "has moved to vm2")
	p.expectDB("exited no")
	expectParts(t, p.shell("miniswarm volume move blog_rows vm1; miniswarm stack rm --wait blog"), "on another node")
	p.expectDB("exited unless-stopped")

	// A client that does not look for Compose brings the stack back, with another image.
	dockerfile := writeFile(t, "Dockerfile", fmt.Sprintf("FROM %s:1\nCOPY Dockerfile /\n", c.witness))
	p.shell("DOCKER_BUILDKIT=0 docker build -q -t " + c.Registry() + "/newer " + filepath.Dir(dockerfile) + "\n" +
		"miniswarm service create -q --name blog_db --label com.docker.stack.namespace=blog --no-resolve-image " +
		"--constraint node.hostname==vm1 " + c.Registry() + "/newer")
	p.expectDB("exited no")
	expectParts(t, p.shell("miniswarm stack rm --wait blog"), "ran db with another image")
	p.shell("compose up -d")
	p.expectDB("running unless-stopped")
	if after := p.shell(describe); after != before {
		t.Errorf("got %s, want %s", after, before)
	}
	expectParts(t, p.shell("compose stop; ! miniswarm stack deploy"), "add --take-over")

	// Not even a recreated container writes beside such a client's service.
	create := "miniswarm service create --name blog_db --label com.docker.stack.namespace=blog " +
		"--restart-condition none --mount src=blog_rows,dst=/rows " + c.witness + ":1"
	expectParts(t, p.shell("compose up -d --force-recreate; miniswarm stack rm --wait blog; ! "+create),
		"blog-db-1 of Docker Compose is running on the same data")
	p.shell("compose stop; miniswarm service rm --wait blog_db; " + create)
	p.expectDB("exited no")
}

func TestARemovedStackStartsNothingAtBoot(t *testing.T) {
	c := ownCluster(t, "retire", lab.Options{Nodes: 1, Cluster: true})
	p := &composeProject{testCluster: c, t: t}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`x-all: &all {image: "%s:1", deploy: {update_config: {monitor: 1s}}}
services:
  always: {<<: *all, restart: always, ports: ["80:8000"]}
  unless: {<<: *all, restart: unless-stopped}
  clean: {<<: *all, restart: on-failure, configs: [{source: inline, target: /etc/app/app.conf}]}
  killed: {<<: *all, restart: "on-failure:3", stop_signal: SIGKILL}
  blocked: {<<: *all, restart: always, ports: ["8080:8000"]}
configs: {inline: {content: text}}
`, c.witness))
	expectAfterBoot := func(want string) {
		t.Helper()
		for _, action := range []hostAction{c.StopDaemon, c.StopEngine, c.Fail, c.Start} {
			inject(t, action, "vm1")
		}
		c.waitReconnected(t, "vm1") // the engine responds only after it has started its containers
		if got := strings.Fields(p.shell("compose ps --services --status running | sort")); strings.Join(got, " ") != want {
			t.Fatalf("after a boot, %q run; want %q", got, want)
		}
	}
	p.shell("cp " + file + " .; compose up -d; compose stop blocked\n" +
		"docker run -d --name other -p 8080:8000 " + c.witness + ":1; ! compose start blocked; docker rm -f other")
	out := p.shell("miniswarm stack deploy --take-over")
	expectNone(t, out, "has written outside")
	out = p.shell("miniswarm stack rm --wait blog")
	expectAfterBoot("")
	expectParts(t, out, "docker update --restart on-failure:3 blog-killed-1", "--restart always blog-blocked-1")
	expectNone(t, out, "blog-always-1", "blog-unless-1", "blog-clean-1")

	p.shell("compose start; docker update --restart on-failure:3 blog-killed-1")
	expectAfterBoot("always killed unless")
}
