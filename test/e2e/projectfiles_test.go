package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A project in a directory that only the deploying host has runs on the other nodes, and its data outlasts the stack.
func TestProjectFilesTravel(t *testing.T) {
	c := sharedCluster(t)
	// Each host has its own /etc.
	const dir = "/etc/e2e-project"
	defer func() {
		for _, h := range c.hosts {
			c.runScript(t, h.Name, "rm -rf "+dir+" "+dir+"-made "+dir+"-kept")
		}
	}()
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  web:
    image: %s:1
    volumes: ["./html:/html:ro", "./app.conf:/app.conf", "./data:/data", "/data/cache", "%[2]s-made:/made"]
    restart: always
    deploy: {placement: {constraints: [node.hostname!=vm1]}, update_config: {monitor: 1ms}}
  keeper:
    image: %[1]s:1
    volumes: ["%[2]s-kept:/kept"]
    deploy: {update_config: {monitor: 1ms}}
`, c.witness, dir))
	c.runScript(t, "vm3", "mkdir "+dir+"-kept")
	c.runScript(t, "vm1", "mkdir -p "+dir+"/html "+dir+"/data/cache; cd "+dir+"; cp "+file+" compose.yml; "+
		"echo page-1 >html/index; echo setting >app.conf; echo seed-1 >data/db")
	deploy := func() string { return c.printed(t, "stack", "deploy", "-q", "-c", dir+"/compose.yml", "project") }
	read := func(paths ...string) string {
		return c.miniswarm(t, "vm1", append(strings.Fields("service exec project_web.1 /witness file"), paths...)...)
	}

	expectParts(t, deploy(), "./html is uploaded", "./data becomes volume project_data-",
		"-made is created", "is on vm3")
	web := c.waitRunning(t, "project_web", 1)
	expectParts(t, c.waitRunning(t, "project_keeper", 1)[0].host, "vm3")
	c.runScript(t, web[0].host, "echo written >"+dir+"-made/note")
	expectParts(t, read("/html/index", "/app.conf", "/data/db", "/made/note"), "page-1", "setting", "seed-1", "written")

	c.runScript(t, "vm1", "cd "+dir+"; touch html/index data/db; echo hidden >data/cache/big")
	if out := deploy(); out != "Service project_keeper is unchanged\nService project_web is unchanged\n" &&
		out != "Service project_web is unchanged\nService project_keeper is unchanged\n" {
		t.Errorf("an unchanged deployment says:\n%s", out)
	}
	expectSameContainers(t, web, c.waitRunning(t, "project_web", 1))

	c.runScript(t, "vm1", "cd "+dir+"; echo page-2 >html/index; echo seed-2 >data/db")
	deploy()
	expectParts(t, read("/html/index", "/data/db"), "page-2", "seed-2")
	c.miniswarm(t, "vm1", "stack", "rollback", "project")
	expectParts(t, read("/html/index", "/data/db"), "page-1", "seed-1")

	c.miniswarm(t, "vm1", "service", "cp", writeFile(t, "own", "of-the-task"), "project_web.1:/data/own")
	c.runScript(t, "vm1", "echo of-the-project >"+dir+"/data/own")
	c.exits(t, 1, "stack deploy -c "+dir+"/compose.yml project", "the edit is NOT deployed", "Nothing was created")
	c.runScript(t, "vm1", "echo seed-1 >"+dir+"/data/db") // now only what a task has written differs
	expectParts(t, deploy(), "the edit is NOT deployed", `a task has changed "own"`)
	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "project")
	expectParts(t, deploy(), "the edit is NOT deployed", "Warning: service project_web")
	expectParts(t, read("/data/db", "/data/own", "/made/note"), "seed-1", "of-the-task", "written")
	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "project")

	made := "project_etc-e2e-project-made-"
	c.miniswarm(t, "vm1", "volume", "rm", made+between(c.miniswarm(t, "vm1", "volume", "ls"), made, " "))
	expectParts(t, c.runScript(t, web[0].host, "cat "+dir+"-made/note"), "written")
}

// A start-first update that fails starts no task of the earlier version, and the directory's edit is still taken back.
func TestFailedEditIsTakenBack(t *testing.T) {
	c := sharedCluster(t)
	const dir = "/etc/e2e-edit"
	defer c.runScript(t, "vm1", "rm -rf "+dir)
	deploy := func(version, command string, replicas int) (string, error) {
		file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  web:
    image: %s:1
    command: %s
    volumes: ["./app:/app"]
    deploy:
      replicas: %d
      placement: {constraints: [node.hostname==vm2]}
      update_config: {order: start-first, failure_action: rollback}
`, c.witness, command, replicas))
		script := fmt.Sprintf("mkdir -p %s/app; cd %[1]s; cp %s compose.yml; echo %s >app/page", dir, file, version)
		c.runScript(t, "vm1", script)
		return c.tryMiniswarm(t, "vm1", "stack", "deploy", "-c", dir+"/compose.yml", "edit")
	}
	for _, replicas := range []int{1, 2} { // their tasks have different versions of the spec
		if out, err := deploy("good", "null", replicas); err != nil {
			t.Fatal(out, err)
		}
	}
	if out, err := deploy("broken", "[no-such-command]", 2); err == nil {
		t.Fatalf("the update succeeds:\n%s", out)
	}
	c.untilPrinted(t, "service exec edit_web.1 /witness file /app/page", "good")
}

// A read-only directory has the limits of an image, and is rolled back with its release.
func TestLargeProjectFiles(t *testing.T) {
	c := sharedCluster(t)
	const dir = "/etc/e2e-models"
	defer c.runScript(t, "vm1", "rm -rf "+dir)
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  web:
    image: %s:1
    volumes: ["./models:/models:ro"]
    deploy: {placement: {constraints: [node.hostname==vm2]}, update_config: {monitor: 1ms}}
`, c.witness))
	deploy := func(version, size string) string {
		c.runScript(t, "vm1", fmt.Sprintf("mkdir -p %s/models; cd %[1]s; cp %s compose.yml; echo %s >models/version; "+
			"truncate -s %s models/weights", dir, file, version, size))
		return c.printed(t, "stack", "deploy", "-c", dir+"/compose.yml", "models")
	}
	expectParts(t, deploy("large", "110M"), "Reading ./models (110 MiB)", "succeeded")
	web := c.waitRunning(t, "models_web", 1)
	expectParts(t, deploy("large", "110M"), "unchanged")
	expectSameContainers(t, web, c.waitRunning(t, "models_web", 1))
	expectNone(t, deploy("small", "1M"), "Reading")
	c.miniswarm(t, "vm1", "stack", "rollback", "models")
	c.untilPrinted(t, "service exec models_web.1 /witness file /models/version", "large")
	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "models")
}
