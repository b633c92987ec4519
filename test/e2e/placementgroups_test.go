package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// groupFile writes a Compose file whose services can use the anchor "app" and the volumes "files" and "rows".
func (c *testCluster) groupFile(t *testing.T, services string) string {
	t.Helper()
	return writeFile(t, "compose.yml",
		"x-app: &app {image: '"+c.witness+":1'}\nvolumes: {files: , rows: }\nservices:"+services)
}

// groupHost waits for services with these numbers of replicas, and returns the host that they must all be on.
func (c *testCluster) groupHost(t *testing.T, services map[string]int) string {
	t.Helper()
	var all []replica
	for name, n := range services {
		all = append(all, c.waitRunning(t, name, n)...)
	}
	if len(replicasPerHost(all)) != 1 {
		t.Fatalf("the group is split: %v", all)
	}
	return all[0].host
}

func (c *testCluster) onAllHosts(t *testing.T, script string) {
	t.Helper()
	for _, h := range c.hosts {
		if out, err := c.Output(t.Context(), h.Name, "sh", "-ec", script); err != nil {
			t.Fatalf("%s on %s: %s: %v", script, h.Name, out, err)
		}
	}
}

func TestGroupsStayTogether(t *testing.T) {
	c := sharedCluster(t)
	services := `
  site: {<<: *app, volumes: ["files:/uploads"]}
  db: {<<: *app, volumes: ["rows:/data", "/etc/timezone:/etc/timezone:ro"]%s}
  saver: {<<: *app, volumes: ["files:/uploads:ro", "rows:/data:ro"], depends_on: [site, db]}
  proxy: {<<: *app, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}`
	file := c.groupFile(t, fmt.Sprintf(services, ""))
	const group = "placement group one_proxy (one_proxy mounts the Docker socket)"
	const note = "db, proxy, saver, site: kept on one node (one_proxy mounts the Docker socket)"
	expectParts(t, c.typed(t, "stack deploy one --dry-run -c", file), note)
	expectParts(t, c.typed(t, "stack deploy one -c", file), note)
	expectParts(t, c.typed(t, "service explain one_site"), group)
	c.typed(t, "service cp", writeFile(t, "photo", "an upload"), "one_site.1:/uploads/")
	c.typed(t, "service scale one_saver=3")
	members := map[string]int{"one_site": 1, "one_db": 1, "one_saver": 3, "one_proxy": 1}
	first := c.groupHost(t, members)

	away := c.groupFile(t, fmt.Sprintf(services, ", deploy: {placement: {constraints: [node.hostname!="+first+"]}}"))
	_, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "-c", away, "one")
	expectParts(t, fmt.Sprint(err), "miniswarm volume move one_rows NODE", "Nothing was created or changed")

	c.typed(t, "node update --availability drain --move-volumes --wait", first)
	if c.groupHost(t, members) == first {
		t.Errorf("the group is still on %s", first)
	}
	expectParts(t, c.typed(t, "service exec one_saver.3 /witness file /uploads/photo"), "an upload")
}

// What 0.6 has deployed keeps its containers and its data, and is protected from then on.
func TestGroupsAfterAnUpgrade(t *testing.T) {
	c := ownCluster(t, "groups", lab.Options{Nodes: 3})
	for _, h := range c.hosts {
		c.downgrade(t, h.Name, releasedBinary(t, level5Release), level5Release)
	}
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	for _, host := range c.workers {
		c.miniswarm(t, host, "join", "--advertise-addr", "eth0",
			"--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	}
	c.waitAllReady(t)
	c.onAllHosts(t, "mkdir /etc/everywhere; [ $(hostname) != vm2 ] || mkdir /etc/once") // each host has its own /etc
	files := map[string]string{
		"split": c.groupFile(t, `
  site: {<<: *app, volumes: ["files:/uploads"]}
  worker: {<<: *app, volumes: ["files:/uploads"], deploy: {replicas: 3}}
  db: {<<: *app, volumes: ["/etc/everywhere:/data"]}
  mail: {<<: *app, volumes: ["/etc/once:/data", "/anonymous"]}`),
		"edge": c.groupFile(t, `
  app: *app
  proxy: {<<: *app, volumes: ["/var/run/docker.sock:/var/run/docker.sock"], depends_on: [app]}`),
	}
	deploy := func() (out string, all []replica) {
		for stack, file := range files {
			out += c.printed(t, "stack", "deploy", "-c", file, stack)
		}
		for name := range strings.FieldsSeq("split_db split_site split_mail edge_app edge_proxy") {
			all = append(all, c.waitRunning(t, name, 1)...)
		}
		return out, append(all, c.waitRunning(t, "split_worker", 3)...)
	}
	_, before := deploy()
	for _, h := range c.hosts {
		c.upgrade(t, h.Name, level5Release)
	}
	eventually(t, "all nodes have reconnected with the new version", stepTimeout, func() error {
		reply, err := daemonclient.BindSources(t.Context(), c.swarm("vm1"), api.SourcesRequest{Paths: []string{"/etc"}})
		isOld := func(n api.NodeSources) bool { return len(n.Kinds) == 0 }
		if err == nil && slices.ContainsFunc(reply.Nodes, isOld) {
			return fmt.Errorf("they report %+v", reply.Nodes)
		}
		return err
	})
	c.untilPrinted(t, "doctor", `split_site,\s+split_worker\s+\(shared\s+volume\s+split_files\)`)
	out, after := deploy()
	expectNone(t, out, "Updating")
	expectParts(t, out, "the data is on several nodes", "host path /etc/everywhere, stays on "+before[0].host)
	expectSameContainers(t, before, after)

	c.typed(t, "service update --force edge_app")
	c.typed(t, "service update --force edge_proxy")
	c.groupHost(t, map[string]int{"edge_app": 1, "edge_proxy": 1})
	expectParts(t, c.printed(t, "node", "update", "--availability", "drain", before[0].host), "split_db can run only on")
	c.untilPrinted(t, "service ps --no-trunc split_db", "waits for node "+before[0].host)
}
