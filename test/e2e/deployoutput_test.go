package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A redeployment repeats no note, but says what it leaves undone or deletes.
func TestRedeploymentOutput(t *testing.T) {
	c := ownCluster(t, "output", lab.Options{Nodes: 2})
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	c.miniswarm(t, "vm2", "join", "--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	file := writeFile(t, "compose.yml", strings.ReplaceAll(`services:
  web:
    image: IMAGE
    restart: always
    env_file: .env
    ports: ["8080:8000", "8443:8443"]
    volumes: ["./a.conf:/a.conf", "./b.conf:/b.conf", "./html:/html:ro"]
    depends_on: {db: {condition: service_started, restart: true}}
    deploy: {placement: {constraints: [node.hostname==vm1]}}
  db:
    image: IMAGE
    restart: always
    volumes: ["./c.conf:/c.conf", "./data:/data", /state]
  exporter:
    image: IMAGE
    restart: always
    env_file: .env
    deploy: {mode: global}
`, "IMAGE", c.witness+":1"))
	c.runScript(t, "vm1", "mkdir -p /etc/shop/html; cd /etc/shop; cp "+file+" compose.yml; "+
		"echo text | tee a.conf b.conf c.conf html/index")
	deploy := func(release string) string {
		c.runScript(t, "vm1", `printf 'RELEASE=`+release+`\nURL=db/${RELEASE}\n' >/etc/shop/.env`)
		out := c.printed(t, "stack", "deploy", "--send-files", "-c", "/etc/shop/compose.yml", "shop")
		t.Log(out)
		return out
	}
	notes := []string{"a copy of your files", "are interpreted", "restart: ignored", "8443/tcp"}
	first := deploy("1")
	for _, note := range notes {
		if n := strings.Count(first, note); n != 1 {
			t.Errorf("%q appears %d times", note, n)
		}
	}
	expectNone(t, deploy("2"), append(notes, "Warning", "compose.yml", "uploaded")...)

	c.typed(t, "node update --availability pause vm2")
	expectParts(t, deploy("3"), "shop_exporter on vm2: the old version keeps running")
	c.waitForOutput(t, "vm1", "doctor", "shop_exporter still runs an old version on vm2")
	c.typed(t, "node update --availability active vm2")
	eventually(t, "vm2 gets the new version", stepTimeout, func() error {
		const script = "docker ps -qf name=shop_exporter | xargs -r docker inspect -f {{.Config.Env}} || true"
		if env := c.runScript(t, "vm2", script); !strings.Contains(env, "RELEASE=3") {
			return fmt.Errorf("it has %s", env)
		}
		return nil
	})

	c.typed(t, "service cp "+file+" shop_db.1:/state/written")
	c.untilPrinted(t, "volume ls", `shop_db\.1_state-.* current`)
	expectNone(t, c.printed(t, "service", "scale", "-d", "shop_db=0"), "removed replicas") // a single one keeps its data
	expectNone(t, c.typed(t, "volume ls"), "outdated")
}

// The table has what only the nodes know of an image, and a dry run admits that it does not.
func TestDeploymentTable(t *testing.T) {
	c := ownCluster(t, "table", lab.Options{Nodes: 1})
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	c.waitAllReady(t)
	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nVOLUME /data\n"))
	image, err := c.BuildImage(t.Context(), "vm1", dir, "table:1")
	if err != nil {
		t.Fatal(err)
	}
	deploy := func(version int, flags ...string) string {
		file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db: {image: %s, restart: always}
  setup: {image: &app %s:1, command: [work, 1ms]}
  web: {image: *app, ports: ["8080:8000"], environment: [V=%d], volumes: ["files:/files"]}
  worker: {image: *app, restart: always, volumes: ["files:/files"]}
volumes: {files: {}}`, image, c.witness, version))
		out := c.printed(t, append([]string{"stack", "deploy", "-c", file, "s"}, flags...)...)
		t.Log(out)
		expectNone(t, out, "no action", "Keeping", "Checked only")
		return out
	}
	const data = "/data: anonymous volume, stays on vm1, in backups"
	const group = "web, worker: kept on one node (shared volume s_files)"
	expectParts(t, deploy(1, "--dry-run"), "db       vm1    unknown     none declared", group)
	expectParts(t, deploy(1), data, group, "db: will wait for a failed node", "setup: exited with code 0",
		"setup    vm1    exit code", "web      vm1    open port only")
	expectNone(t, deploy(1), "SERVICE", "deploy.labels")
	expectParts(t, deploy(2, "--dry-run"), data, "web      vm1    unknown")
	out := withoutVariation(deploy(2))
	if strings.Count(out, "\n") != 4 || !strings.Contains(out, "3 services are unchanged") {
		t.Errorf("the release of one service prints:\n%s", out)
	}
	for _, flag := range []string{"--quiet", "--detach"} {
		deploy(2, flag)
		expectNone(t, deploy(2), "SERVICE", "deploy.labels")
	}
	c.typed(t, "stack rollback s")
	expectNone(t, deploy(1), "SERVICE", "deploy.labels")
}
