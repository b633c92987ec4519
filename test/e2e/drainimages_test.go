package e2e

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A drain or move stops no replica whose next node cannot get its image, and each piece of its advice works.
func TestDrainWithoutImage(t *testing.T) {
	c := ownCluster(t, "drainimg", lab.Options{Nodes: 2}).withEnv("DOCKER_CONFIG=" + t.TempDir())
	c.typed(t, "init --advertise-addr eth0")
	p := startPasswordRegistry(t, c)
	p.login(t, c, "first")
	c.docker(t, "vm1", "tag", c.witness+":1", p.image("1"))
	c.docker(t, "vm1", "push", "--quiet", p.image("1"))
	const local = "127.0.0.1:1/local:1" // its registry is down
	c.docker(t, "vm1", "tag", c.witness+":2", local)
	c.typed(t, "service create -q -d --name web --with-registry-auth", p.image("1"))
	c.typed(t, "service create -q -d --name db --mount src=rows,dst=/data", local)
	containers := func() [2]string {
		return [2]string{c.waitRunning(t, "web", 1)[0].id, c.waitRunning(t, "db", 1)[0].id}
	}
	before := containers()
	c.miniswarm(t, "vm2", "join", "--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	p.password.Store("second")
	p.changed(t)

	const drain, missing = "node update --availability drain ", "vm2 cannot get the image of "
	c.exits(t, 1, drain+"--dry-run vm1", missing+"web", "would not be drained")
	c.exits(t, 1, drain+"vm1", missing+"web", "no replica was stopped", "--with-registry-auth")
	c.exits(t, 1, drain+"--wait vm1", missing+"web")
	c.exits(t, 1, drain+"--move-volumes --dry-run vm1", missing+"web", missing+"db")
	c.exits(t, 1, drain+"--move-volumes vm1", missing+"web", missing+"db")
	c.exits(t, 1, "volume move rows vm2", "cannot get the image of db", "miniswarm image push")
	if after := containers(); after != before {
		t.Fatalf("the containers are %v, want %v", after, before)
	}

	p.login(t, c, "second")
	c.typed(t, "service update -q --with-registry-auth web")
	const renamed = "127.0.0.1:1/renamed:1"
	c.docker(t, "vm1", "tag", local, renamed)
	c.exits(t, 0, "image push "+renamed)
	c.exits(t, 0, "service update -q --image "+renamed+" db")
	c.exits(t, 0, drain+"--move-volumes --wait vm1")

	const stuck = "127.0.0.1:1/stuck:1"
	c.docker(t, "vm2", "tag", c.witness+":2", stuck)
	c.typed(t, "service create -q --name stuck", stuck)
	c.typed(t, "node update --availability active vm1")
	c.exits(t, 1, drain+"vm2", "vm1 cannot get the image of stuck", "To drain it anyway")
	c.docker(t, "vm1", "node", "update", "--availability", "drain", "vm2")
	c.exits(t, 0, drain+"vm2")
}

// A service that also runs on another node stays available, so the drain goes ahead as in earlier releases.
func TestDrainWithoutImageOfASecondReplica(t *testing.T) {
	c := ownCluster(t, "drainimg", lab.Options{Cluster: true})
	const local = "127.0.0.1:1/local:1"
	c.docker(t, "vm1", "tag", c.witness+":1", local)
	c.docker(t, "vm2", "tag", c.witness+":1", local)
	c.waitAllReady(t)
	c.typed(t, "node update --availability pause vm3")
	c.typed(t, "service create -q --name web --replicas 2", local)
	c.typed(t, "node update --availability active vm3")
	c.exits(t, 0, "node update --availability drain vm2", "web will lack replicas, because vm3 cannot get its image")
}
