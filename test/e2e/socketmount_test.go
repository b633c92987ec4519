package e2e

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// toolStack is written as for Docker Swarm. In place of an image with Prometheus it mounts the machine's programs.
const toolStack = `
services:
  prometheus:
    image: ${IMAGE}
    entrypoint: [/usr/bin/prometheus, --config.file=/prometheus.yml, --storage.tsdb.path=/dev/shm]
    ports: ["9090:9090"]
    labels: {miniswarm.socket: discover}
    user: "65534"
    configs: [prometheus.yml]
    volumes:
      - ${BINARY}:/miniswarm:ro
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - /usr:/usr:ro
      - /lib:/lib:ro
      - ${LIB64}:/lib64:ro
    deploy:
      placement: {constraints: [node.role == manager]}
  bare:
    image: ${IMAGE}
    labels: {miniswarm.socket: engine}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "${BINARY}:/miniswarm:ro"]
  whole:
    image: ${IMAGE}
    environment: [PASSWORD=hunter2]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "${BINARY}:/miniswarm:ro"]
configs:
  prometheus.yml: {file: "${CONFIG}"}
`

const toolConfig = `
scrape_configs:
  - job_name: nodes
    dockerswarm_sd_configs: [{host: "unix:///var/run/docker.sock", role: nodes, refresh_interval: 1s}]
    relabel_configs: [{source_labels: [__meta_dockerswarm_node_label_step], target_label: node}]
`

// Debian's Prometheus runs as a service and mounts the engine's socket for discovery. It sees the cluster, and still
// does after the daemon was restarted, was killed, and after a boot. So do containers with the whole socket: a replica,
// and one that was started by hand.
func TestToolsThatMountTheSocket(t *testing.T) {
	c := ownCluster(t, "socket", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	ctx, socket := t.Context(), c.hosts[0].DaemonSocket
	lib64 := "/lib64"
	if _, err := os.Stat(lib64); err != nil {
		lib64 = "/lib"
	}
	c = c.withEnv("IMAGE="+c.witness+":1", "LIB64="+lib64, "BINARY="+c.binary,
		"CONFIG="+writeFile(t, "prometheus.yml", toolConfig))
	file := writeFile(t, "compose.yml", toolStack)
	expectParts(t, c.miniswarm(t, "vm1", "stack", "deploy", "--dry-run", "-c", file, "tools"),
		"gets miniswarm's socket")
	c.miniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", file, "tools")
	c.docker(t, "vm1", "run", "-d", "--name", "by-hand", "--restart", "always", "-v", socket+":/run/miniswarm.sock",
		"-v", c.binary+":/miniswarm:ro", c.witness+":1")

	p := &prometheus{ctx: ctx, base: "http://" + c.addr("vm1", 9090)}
	prometheusSees := func(step string) {
		t.Helper()
		eventually(t, "Prometheus sees a change of the cluster: "+step, stepTimeout, func() error {
			_, err := c.tryMiniswarm(t, "vm1", "node", "update", "--label-add", "step="+step, "vm1")
			found, askErr := p.targets()
			if found["nodes"][step] == "" {
				return cmp.Or(err, askErr, fmt.Errorf("its targets are %v", found))
			}
			return nil
		})
	}
	byHandSees := func() {
		t.Helper()
		eventually(t, "the container that was started by hand reaches the daemon", stepTimeout, func() error {
			_, err := c.tryDocker(t, "vm1", "exec", "by-hand", "/miniswarm", "node", "ls")
			return err
		})
	}
	prometheusSees("start")
	ask := func(service string, args ...string) (string, error) {
		id := c.waitRunning(t, service, 1)[0].id
		return c.tryDocker(t, "vm1", append([]string{"exec", id, "/miniswarm", "--host", "/var/run/docker.sock"}, args...)...)
	}
	_, err := ask("tools_bare", "node", "ls")
	if err == nil || !strings.Contains(err.Error(), "not a manager") {
		t.Errorf("with the label, node ls must reach the bare engine: %v", err)
	}

	before := c.waitRunning(t, "tools_prometheus", 1)
	must(t, cmp.Or(c.StopDaemon(ctx, "vm1"), c.StartDaemon(ctx, "vm1")))
	prometheusSees("restart")
	byHandSees()
	must(t, cmp.Or(c.KillDaemon(ctx, "vm1"), c.StartDaemon(ctx, "vm1")))
	prometheusSees("crash")
	byHandSees()
	expectSameContainers(t, before, c.replicas(t, "tools_prometheus"))
	_, err = ask("tools_prometheus", "service", "rm", "tools_whole")
	if err == nil || !strings.Contains(err.Error(), "miniswarm.socket=discover") {
		t.Errorf("discovery must not remove a service: %v", err)
	}
	if said, err := ask("tools_whole", "service", "inspect", "tools_whole"); !strings.Contains(said, "hunter2") {
		t.Errorf("without the label, a container sees variables: %v\n%s", err, said)
	}
	for _, list := range []string{"services", "tasks"} {
		said := c.docker(t, "vm1", "exec", before[0].id,
			"/usr/bin/curl", "-sS", "--unix-socket", "/var/run/docker.sock", "http://docker/"+list)
		if !strings.Contains(said, "PASSWORD") || strings.Contains(said, "hunter2") {
			t.Errorf("discovery must list %s without the values of variables:\n%s", list, said)
		}
	}
	mounts := c.docker(t, "vm1", "exec", before[0].id, "/usr/bin/grep", "docker.sock", "/proc/mounts")
	if strings.Count(mounts, "\n") != 1 || !strings.Contains(mounts, " ro,") {
		t.Errorf("the socket must be mounted once, and read-only:\n%s", mounts)
	}

	// A boot empties /run. The engine starts first, and makes a directory for the container that it restarts.
	must(t, cmp.Or(c.Fail(ctx, "vm1"), os.Remove(socket), c.Start(ctx, "vm1")))
	prometheusSees("boot")
	byHandSees()
	if said := c.shell(t, `"$1" doctor || true`, c.binary); strings.Contains(said, "docker restart") {
		t.Errorf("doctor says:\n%s", said)
	}
}
