package e2e

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A cluster of 0.7 cannot be upgraded node by node. All its daemons stop, and start again with this version, which
// finds the containers and their data.
func TestUpgradeAllAtOnce(t *testing.T) {
	c := ownCluster(t, "atonce", lab.Options{Nodes: 3})
	old := releasedBinary(t, level6Release)
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	for _, host := range c.managers {
		c.downgrade(t, host, old, level6Release)
	}
	c.typed(t, "init --advertise-addr eth0")
	token := strings.TrimSpace(c.typed(t, "token -q manager"))
	for _, host := range c.managers[1:] {
		c.miniswarm(t, host, "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	}
	c.waitAllReady(t)
	c.exits(t, 0, "stack deploy -q app -c "+c.groupFile(t, `
  web: {<<: *app, ports: ["80:8000"], deploy: {replicas: 3}}
  named: {<<: *app, command: [journal, /data/journal], user: "0", ports: ["81:8000"], volumes: ["rows:/data"]}
  anonymous: {<<: *app, command: [journal, /data/journal], user: "0", ports: ["82:8000"], volumes: [/data]}`))
	before := map[string][]replica{}
	for service, replicas := range map[string]int{"app_web": 3, "app_named": 1, "app_anonymous": 1} {
		before[service] = c.waitRunning(t, service, replicas)
	}
	// Each request appends a record, and the response has their number.
	write := func(want string) {
		t.Helper()
		for _, port := range []int{81, 82} {
			var r response
			eventually(t, "the journal takes a write", stepTimeout, func() (err error) {
				r, err = ask(t.Context(), c.addr("vm1", port))
				return err
			})
			if r.Line != want {
				t.Fatalf("the journal on port %d has %s records, want %s", port, r.Line, want)
			}
		}
	}
	write("1")

	c.upgradeAtOnce(t)
	c.typed(t, "service create --detach --name late --mode global", c.witness+":1")
	c.waitRunning(t, "late", 3)
	c.exits(t, 0, "stack history app", "succeeded")
	for service, replicas := range before {
		expectSameContainers(t, replicas, c.waitRunning(t, service, len(replicas)))
	}
	write("2")

	c.typed(t, "service restart --quiet app_named")
	c.typed(t, "service restart --quiet app_anonymous")
	write("3")
}
