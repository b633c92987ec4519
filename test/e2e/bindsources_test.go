package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A project that began on one server keeps working, unchanged, when another node becomes available.
func TestServicesRunWhereTheirPathsAre(t *testing.T) {
	c := ownCluster(t, "sources", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	c.allowSilence(t)
	dir := c.hostLocalPath(t)
	on := func(host, script string) { t.Helper(); c.runScript(t, host, "mkdir -p "+dir+"; cd "+dir+"; "+script) }
	expectHosts := func(service string, replicas int, want string) {
		t.Helper()
		hosts := map[string]int{}
		for _, r := range c.waitRunning(t, "p_"+service, replicas) {
			hosts[r.host]++
		}
		expectParts(t, service+fmt.Sprint(hosts), "["+want+"]")
	}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`x-base: &base
  image: %s:1
  environment: {RELEASE: one, FORMAT: "{{ year }}/{{ title }}"}
  deploy: {replicas: 2}
services:
  site: {<<: *base, volumes: ["./html:/w:ro"]}
  file: {<<: *base, volumes: ["%[2]s/one.conf:/a.conf:ro"]}
  free: {<<: *base, volumes: ["%[2]s/all:/all:ro"]}
  data: {<<: *base, volumes: ["%[2]s/data:/data", "%[2]s/made:/made", "%[2]s/one.conf:/a.conf:ro"], deploy: {}}
`, c.witness, dir))
	on("vm1", "mkdir -p p/html all data; touch p/html/index one.conf two.conf data/a; cp "+file+" p/compose.yml")
	on("vm2", "mkdir all")
	deploy := "stack deploy -q -c " + dir + "/p/compose.yml p"
	c.exits(t, 0, "node update --availability drain vm2")
	c.exits(t, 0, deploy)
	for _, command := range []string{"exec p_site.1 /witness", "run p_site"} {
		c.exits(t, 0, "service "+command+" file /proc/self/environ", "FORMAT={{ year }}/{{ title }}")
	}
	c.exits(t, 0, "stack config -c "+dir+"/p/compose.yml", "{{ year }}/{{ title }}")

	c.exits(t, 0, "node update --availability active vm2")
	on("vm1", `sed -i 's/: one/: two/; s/one.conf/two.conf/' p/compose.yml`)
	c.exits(t, 0, deploy+" --dry-run")
	c.exits(t, 0, deploy, "cannot run there")
	c.exits(t, 0, "service scale p_site=3")
	c.exits(t, 0, "rebalance")
	expectHosts("site", 3, "vm1:3")
	expectHosts("file", 2, "vm1:2")
	expectHosts("free", 2, "vm1:1 vm2:1")
	expectNone(t, c.typed(t, "stack ps p"), "Rejected")

	const drain = "node update --availability drain --wait vm1"
	c.exits(t, 1, drain, "p_site can run only on vm1", "two.conf; no other")
	c.exits(t, 0, "service ps --no-trunc p_file", "waits for node vm1, which has its path")
	expectHosts("free", 2, "vm2:2")
	c.exits(t, 0, "node update --availability active vm1")
	expectHosts("site", 3, "vm1:3")
	c.exits(t, 1, drain+" --move-volumes", "two.conf, which vm2 lacks", "was not drained")
	on("vm2", "touch two.conf")
	c.untilPrinted(t, "rebalance --dry-run", `p_file.*vm2`)
	c.exits(t, 0, drain+" --move-volumes")
	expectHosts("site", 3, "vm2:3")
	expectHosts("file", 2, "vm2:2")

	on("vm1", "echo edit >data/a; echo edit >made/b")
	c.exits(t, 0, deploy, "NOT deployed (a)", "NOT deployed (b)")
	expectNone(t, c.exits(t, 0, "node update --availability active vm1"), "p_site")
	expectHosts("site", 2, "vm2:2")
}
