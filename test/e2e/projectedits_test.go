package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/versions"
)

// Edits reach a directory to which tasks have written, also after it has moved, and local data does not.
func TestEditsArriveBesideWrittenFiles(t *testing.T) {
	c := sharedCluster(t)
	const dir = "/etc/e2e-merge" // each host has its own /etc
	sh := func(script string) {
		t.Helper()
		c.runScript(t, "vm1", "mkdir -p "+dir+"; cd "+dir+"; "+script)
	}
	defer sh("rm -rf " + dir)
	sh("mkdir -p app/__pycache__; echo code-1 >app/a.py; echo conf-1 >app/a.conf")
	sh("printf '\\1' >app/__pycache__/a; cp " +
		writeFile(t, "compose.yml", `services:
  web:
    image: `+c.witness+`:1
    volumes: ["./app:/app"]
    deploy: {placement: {constraints: [node.hostname!=vm1]}, update_config: {monitor: 1ms}}
`) + " .")
	const deploy = "stack deploy -c " + dir + "/compose.yml merge"
	run := func(command string) string { return c.printed(t, strings.Fields(command)...) }
	write := func(path, text string) { run("service cp " + writeFile(t, "f", text) + " merge_web.1:/app/" + path) }
	read := func() string { return run("service exec merge_web.1 /witness file /app/a.py /app/a.conf /app/db") }
	expectEnd := func(out, want string) {
		t.Helper()
		if !strings.HasSuffix(strings.TrimSpace(out), want) {
			t.Errorf("the output does not end with %q:\n%s", want, out)
		}
	}
	volume := "merge_app-" + between(run(deploy), "volume merge_app-", ",")
	write("__pycache__/a", "\x03")
	write("db", "\x03production")

	first := c.waitRunning(t, "merge_web", 1)
	sh("printf '\\2' >app/__pycache__/a")
	expectNone(t, run(deploy), "NOT deployed")
	expectSameContainers(t, first, c.waitRunning(t, "merge_web", 1))

	sh("echo code-2 >app/a.py; echo conf-2 >app/a.conf; echo new >app/b.py")
	expectNone(t, run(deploy), "NOT deployed")
	expectParts(t, read(), "code-2", "conf-2", "production")
	run("volume move " + volume + " " + map[string]string{"vm2": "vm3", "vm3": "vm2"}[first[0].host])
	expectNone(t, run("stack rollback merge 1"), "NOT deployed")
	expectParts(t, read(), "code-1", "conf-1", "production")

	sh("printf '\\2laptop' >app/db")
	before := c.waitRunning(t, "merge_web", 1)
	for _, flags := range []string{"", " --detach", " --dry-run"} {
		c.exits(t, 1, deploy+flags, "the edit is NOT deployed", `includes "db"`)
	}
	expectSameContainers(t, before, c.waitRunning(t, "merge_web", 1))
	expectParts(t, read(), "code-1", "conf-1", "production")

	sh("echo conf-1 >app/a.conf; rm app/b.py")
	expectEnd(run(deploy+" --quiet"), "Edits NOT deployed: ./app (db)")
	expectParts(t, read(), "code-2", "production")
	expectParts(t, run("stack history merge"), "withheld edits: ./app (db)")

	write("a.py", "hotfix")
	c.exits(t, 1, "stack rollback merge 1", "version of a.py", "Edits NOT deployed: volume "+volume+" (a.py, db)")
	expectParts(t, run("stack history merge"), "withheld edits: volume "+volume)
}

// Both root without capabilities and the image's user can write to a directory that the project lacks.
func TestMissingDirectoryIsWritableWithoutCapabilities(t *testing.T) {
	c := sharedCluster(t)
	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nCOPY --chown=2999:2999 root /\n"))
	c.runOn(t, "vm1", "mkdir", "-p", "-m", "770", dir+"/root/data")
	image, err := c.BuildImage(t.Context(), "vm1", dir, "private-data:1")
	if err != nil {
		t.Fatal(err)
	}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  root: &service
    image: %s
    command: [journal, /data/journal]
    cap_drop: [ALL]
    volumes: ["./root:/data"]
    deploy: {update_config: {monitor: 1ms}}
  user: {<<: *service, user: "2999", volumes: ["./user:/data"]}
`, image))
	c.printed(t, "stack", "deploy", "-c", file, "missing")
	for _, service := range []string{"missing_root", "missing_user"} {
		c.untilPrinted(t, "service exec "+service+".1 /witness file /data/journal", "/data/journal")
	}
	expectParts(t, c.printed(t, "stack", "deploy", "-c", file, "missing"), "missing_root is unchanged")
}

// Each subpath of a new volume gets the image's owner, as a whole volume does.
func TestSubpathsOfANewVolumeAreWritable(t *testing.T) {
	c := sharedCluster(t)
	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nCOPY --chown=2999:2999 root /\n"))
	c.runOn(t, "vm1", "mkdir", "-p", "-m", "700", dir+"/root/data")
	c.runScript(t, "vm1", "cd "+dir+"/root; mkdir site; echo from the image >site/index")
	image, err := c.BuildImage(t.Context(), "vm1", dir, "subpath-data:1")
	must(t, err)
	apiVersion := strings.TrimSpace(c.runOn(t, "vm1", "docker", "version", "-f", "{{.Server.APIVersion}}"))
	if versions.LessThan(apiVersion, "1.45") {
		t.Skip("subpaths need Docker Engine 26")
	}
	c.onAllHosts(t, "docker volume create parts-empty")
	c.printed(t, "stack", "deploy", "-c", writeFile(t, "compose.yml", `services:
  both:
    image: `+image+`
    volumes:
      - empty:/site
      - {type: volume, source: empty, target: /uploads, volume: {subpath: uploads}}
    deploy: {restart_policy: {condition: none}, update_config: {monitor: 1ms}}
  db:
    image: `+image+`
    user: "2999"
    command: [journal, /data/journal]
    volumes:
      - {type: volume, source: all, target: /data, volume: {subpath: db/data}}
      - {type: volume, source: all, target: /logs, volume: {subpath: logs}}
    deploy: {update_config: {monitor: 1ms}}
volumes: {all: {}, empty: {name: parts-empty}}
`), "parts")
	c.untilPrinted(t, "service exec parts_both.1 /witness file /site/index", "from the image")
	c.untilPrinted(t, "service exec parts_db.1 /witness file /data/journal", "/data/journal")
	expectParts(t, c.printed(t, "stack", "rm", "--wait", "parts"), "were kept", "parts_all on")
}

// A crash loop is no sign that tasks have written to a file.
func TestARepairedFileIsReportedAsDeployed(t *testing.T) {
	c := sharedCluster(t)
	const dir = "/etc/e2e-repair" // each host has its own /etc
	defer c.runOn(t, "vm1", "rm", "-rf", dir)
	deploy := func(settings, key string, code int) string {
		c.runScript(t, "vm1", "mkdir -p "+dir+"; echo "+settings+" >"+dir+"/settings.php")
		return c.deployFrom(t, dir, `services:
  web:
    image: `+c.witness+`:1
    `+key+`
    volumes: ["./settings.php:/settings.php"]
    deploy: {placement: {constraints: [node.hostname==vm2]}}
`, code, "repair")
	}
	const read = "service exec repair_web.1 /witness file /settings.php"
	const crashes = "command: [exit, '1']"
	deploy("typo", crashes, 1)
	expectNone(t, deploy("fixed", "environment: [SAVE=/settings.php]", 0), "NOT deployed", "tasks wrote")
	c.untilPrinted(t, read, "fixed")

	deploy("fixed", crashes, 1) // the previous task writes as it stops
	expectParts(t, deploy("again", "", 1), "has data that tasks wrote", "NOT deployed")
	deploy("fixed", "", 0)
	expectNone(t, c.printed(t, strings.Fields(read)...), "again", "fixed")
}
