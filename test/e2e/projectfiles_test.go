package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A project in a folder that only the deploying host has runs on the other nodes, and its data outlasts the stack.
func TestProjectFilesTravel(t *testing.T) {
	c := sharedCluster(t)
	sh := func(host, script string) string {
		t.Helper()
		out, err := c.Output(t.Context(), host, "sh", "-ec", script)
		if err != nil {
			t.Fatalf("%s: %s: %v", script, out, err)
		}
		return out
	}
	// Each host has its own /etc.
	const dir = "/etc/e2e-project"
	defer func() {
		for _, h := range c.hosts {
			sh(h.Name, "rm -rf "+dir+" "+dir+"-made "+dir+"-kept")
		}
	}()
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  web:
    image: %s:1
    volumes: ["./html:/html:ro", "./app.conf:/app.conf", "./data:/data", "%[2]s-made:/made"]
    deploy: {placement: {constraints: [node.hostname!=vm1]}, update_config: {monitor: 1ms}}
  keeper:
    image: %[1]s:1
    volumes: ["%[2]s-kept:/kept"]
    deploy: {update_config: {monitor: 1ms}}
`, c.witness, dir))
	sh("vm3", "mkdir "+dir+"-kept")
	sh("vm1", "mkdir -p "+dir+"/html "+dir+"/data; cd "+dir+"; cp "+file+" compose.yml; "+
		"echo page-1 >html/index; echo setting >app.conf; echo seed-1 >data/db")
	expect := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Fatalf("%q is missing in:\n%s", part, out)
			}
		}
	}
	deploy := func() string { return c.miniswarm(t, "vm1", "stack", "deploy", "-c", dir+"/compose.yml", "project") }
	read := func(paths ...string) string {
		return c.miniswarm(t, "vm1", append(strings.Fields("service exec project_web.1 /witness file"), paths...)...)
	}

	expect(deploy(), "./html is sent along", "./data becomes volume project_data-", "-made is created", "is on vm3")
	web := c.waitRunning(t, "project_web", 1)
	expect(c.waitRunning(t, "project_keeper", 1)[0].host, "vm3")
	sh(web[0].host, "echo written >"+dir+"-made/note")
	expect(read("/html/index", "/app.conf", "/data/db", "/made/note"), "page-1", "setting", "seed-1", "written")

	sh("vm1", "cd "+dir+"; touch html/index; echo seed-2 >data/db")
	expect(deploy(), "the folder is not copied again")
	expectSameContainers(t, web, c.waitRunning(t, "project_web", 1))

	sh("vm1", "echo page-2 >"+dir+"/html/index")
	deploy()
	c.waitRunning(t, "project_web", 1)
	expect(read("/html/index", "/data/db"), "page-2", "seed-1")

	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "project")
	deploy()
	expect(read("/data/db", "/made/note"), "seed-1", "written")
	c.miniswarm(t, "vm1", "stack", "rm", "--wait", "project")

	made := "project_etc-e2e-project-made-"
	c.miniswarm(t, "vm1", "volume", "rm", made+between(c.miniswarm(t, "vm1", "volume", "ls"), made, " "))
	expect(sh(web[0].host, "cat "+dir+"-made/note"), "written")
}
