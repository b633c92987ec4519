package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const renamedFile = `services:
  %s:
    image: %s:1
    %s
    environment: {LATE: 7s, DRAIN: 2s}
    deploy:
      update_config: {order: %s, monitor: 1s}
      labels: {miniswarm.domain: "shop.test:8000"}
volumes:
  data:
`

func TestARenamedServiceKeepsItsDomainUp(t *testing.T) {
	c := ownCluster(t, "rename", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	deploy := func(name, line, order string, flags ...string) []string {
		file := writeFile(t, "compose.yml", fmt.Sprintf(renamedFile, name, c.witness, line, order))
		return append([]string{"stack", "deploy", "--prune", "-c", file, "app"}, flags...)
	}
	run := func(args ...string) { t.Log(c.miniswarm(t, "vm1", args...)) }
	run(deploy("web", "", "start-first")...)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	visitor := newDomainClient(t, "shop.test", c.addr("vm1", 443), roots, notKept)
	eventually(t, "the site responds", stepTimeout, func() error { _, err := visitor.get(); return err })
	defer steadyRequests(t, []domainClient{visitor}, http.MethodGet, http.MethodPost)()

	run(deploy("site", "", "start-first", "--dry-run")...)
	run(deploy("site", "", "start-first")...)
	c.waitRunning(t, "app_site", 1)
	run("stack", "rollback", "app")
	old := c.waitRunning(t, "app_web", 1)[0]

	c.failure(t, deploy("broken", `command: [exit, "3"]`, "start-first", "--rollback-on-failure"), "was rolled back")
	if c.waitRunning(t, "app_web", 1)[0].id != old.id {
		t.Error("the replica has stopped for a broken successor")
	}

	const volume = `volumes: ["data:/data"]`
	run(deploy("web", volume, "stop-first")...)
	old = c.waitRunning(t, "app_web", 1)[0]
	run(deploy("site", volume, "stop-first", "--detach")...)
	c.waitUpdateState(t, "app_site", swarm.UpdateStateCompleted)
	expectNoOverlap(t, c, old, c.waitRunning(t, "app_site", 1)[0])
}

// expectNoOverlap checks that old has exited by itself before next started.
func expectNoOverlap(t *testing.T, c *testCluster, old, next replica) {
	t.Helper()
	before, err := c.engine(old.host).ContainerInspect(t.Context(), old.id)
	if err != nil {
		t.Fatal(err)
	}
	after, err := c.engine(next.host).ContainerInspect(t.Context(), next.id)
	if err != nil {
		t.Fatal(err)
	}
	exited, _ := time.Parse(time.RFC3339Nano, before.State.FinishedAt)
	started, _ := time.Parse(time.RFC3339Nano, after.State.StartedAt)
	if before.State.Running || before.State.ExitCode != 0 || !started.After(exited) {
		t.Errorf("the new replica started at %s, and the old one is %+v", started, before.State)
	}
}
