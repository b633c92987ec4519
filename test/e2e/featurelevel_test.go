package e2e

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Nodes of 0.9 keep their containers. Such a manager blocks changes, and such a worker gets no new tasks.
func TestNodesThatAreTooOld(t *testing.T) {
	c := ownCluster(t, "tooold", lab.Options{Nodes: 3})
	old := releasedBinary(t, level8Release)
	c.managers, c.workers = []string{"vm1", "vm2"}, []string{"vm3"}
	for _, h := range c.hosts {
		c.downgrade(t, h.Name, old, level8Release)
	}
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	for host, role := range map[string]string{"vm2": "manager", "vm3": "worker"} {
		token := strings.TrimSpace(c.typed(t, "token -q "+role))
		c.miniswarm(t, host, "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	}
	c.waitAllReady(t)
	c.typed(t, "service create --name web --replicas 3 --publish 80:8000", c.witness+":1")
	before := c.waitRunning(t, "web", 3)
	requests := startProbe(t, c.addr("vm1", 80), c.addr("vm2", 80), c.addr("vm3", 80))

	// Either manager may lead, and the old one blocks nothing as the leader.
	c.upgrade(t, "vm1", level8Release)
	eventually(t, "the upgraded manager leads", stepTimeout, func() error {
		if leader := c.currentLeader(t); leader != "vm1" {
			c.restartAfter(t, leader, "true")
		}
		return contains(c.currentLeader(t), "vm1")
	})
	c.untilPrinted(t, "service scale --detach web=6", `0.10 or later.*upgrade miniswarm on vm2 first`)
	c.typed(t, "node update --label-add allowed=yes vm3")

	c.upgrade(t, "vm2", level8Release)
	c.untilPrinted(t, "service scale --detach web=6", "scaled to 6")
	for _, r := range c.waitRunning(t, "web", 6) {
		if r.host == "vm3" && byShortID(before)[r.id[:12]] == "" {
			t.Errorf("the old worker has got %s", r.task)
		}
	}
	c.untilPrinted(t, "doctor", `miniswarm on vm3 is older than 0.10`)
	c.untilPrinted(t, "service logs web", "vm3 runs miniswarm 0.9, which is too old")

	c.upgrade(t, "vm3", level8Release)
	c.waitAllReady(t)
	c.typed(t, "service create --name late --constraint node.hostname==vm3", c.witness+":1")
	running := byShortID(c.waitRunning(t, "web", 6))
	for _, r := range before {
		if running[r.id[:12]] == "" {
			t.Errorf("%s was replaced", r.task)
		}
	}
	requests.expectNoFailures(t, "the upgrade")
}
