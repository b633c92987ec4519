package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/lab"
)

// The real binary of the base level runs beside today's. A port with a host address stands for every newer feature.
func TestFeatureLevels(t *testing.T) {
	c := ownCluster(t, "levels", lab.Options{Nodes: 3})
	old := releasedBinary(t, baseLevelRelease)
	c.managers, c.workers = []string{"vm1", "vm2"}, []string{"vm3"}
	c.downgrade(t, "vm2", old, baseLevelRelease)
	c.downgrade(t, "vm3", old, baseLevelRelease)
	c.typed(t, "init --advertise-addr eth0")
	join := func(host, role string) (string, error) {
		token := strings.TrimSpace(c.typed(t, "token -q "+role))
		return c.tryMiniswarm(t, host, "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	}
	for host, role := range map[string]string{"vm2": "manager", "vm3": "worker"} {
		if out, err := join(host, role); err != nil {
			t.Fatal(out, err)
		}
	}
	c.waitAllReady(t)
	refusedFor := func(host, out string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(fmt.Sprint(out, err), "upgrade miniswarm on "+host) {
			t.Fatalf("want a refusal that names %s, got %v\n%s", host, err, out)
		}
	}
	create := func(flag string) (string, error) {
		return c.tryMiniswarm(t, "vm1", "service", "create", flag, "--name", "db", "--publish", "127.0.0.1:81:8000",
			"--constraint", "node.hostname==vm3", c.witness+":1")
	}
	for _, flag := range []string{"--dry-run", "--detach"} {
		out, err := create(flag)
		refusedFor("vm2", out, err)
	}

	// A stack is deployed without a history.
	file := writeFile(t, "compose.yml", "services: {idle: {scale: 0, image: '"+c.witness+":1'}}")
	out, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "--rollback-on-failure", "-c", file, "s")
	refusedFor("vm2", out, err)
	c.typed(t, "stack deploy --detach s -c", file)

	// Nothing new is stored so far, so the manager that wrote the log can be downgraded.
	c.typed(t, "service create --detach --name web --publish 80:8000", c.witness+":1")
	c.waitRunning(t, "web", 1)
	c.downgrade(t, "vm1", old, baseLevelRelease)
	c.untilPrinted(t, "service ls", "web")
	c.upgrade(t, "vm1", baseLevelRelease)
	c.upgrade(t, "vm2", baseLevelRelease)
	eventually(t, "upgraded managers accept the service", stepTimeout, func() error {
		_, err := create("--detach")
		return err
	})
	c.waitAllReady(t)
	c.untilPrinted(t, "service explain db", "miniswarm is too old on 1 node")

	out, err = c.tryMiniswarm(t, "vm1", "node", "promote", "vm3")
	refusedFor("vm3", out, err)
	c.upgrade(t, "vm3", baseLevelRelease)
	c.waitRunning(t, "db", 1)

	c.miniswarm(t, "vm3", "leave")
	c.downgrade(t, "vm3", old, baseLevelRelease)
	out, err = join("vm3", "manager")
	refusedFor("", out, err) // the node has not reported its name yet

	// The daemon may end or stay. Either way it names the cause, and does not serve half of the data.
	c.runOn(t, "vm2", "mount", "--bind", old, c.binary)
	must(t, c.StopDaemon(t.Context(), "vm2"))
	t.Log("start of the downgraded manager:", c.StartDaemon(t.Context(), "vm2"))
	eventually(t, "the downgraded manager says why it cannot run", stepTimeout, func() error {
		if !strings.Contains(readFile(t, c.hosts[1].DaemonLog), "written by another version of miniswarm") {
			return errors.New("its log does not")
		}
		return nil
	})
	c.upgrade(t, "vm2", baseLevelRelease)
	c.untilPrinted(t, "service ls", "db")
}

// An update stores when its tasks began to run, but only once no manager of 0.9 is left.
func TestTheFirstUpdateAfterAnUpgradeEndsDowngrades(t *testing.T) {
	c := ownCluster(t, "level9", lab.Options{Nodes: 2})
	old := releasedBinary(t, level8Release)
	c.managers, c.workers = []string{"vm1", "vm2"}, nil
	c.downgrade(t, "vm2", old, level8Release)
	c.typed(t, "init --advertise-addr eth0")
	token := strings.TrimSpace(c.typed(t, "token -q manager"))
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	c.waitAllReady(t)
	c.typed(t, "service create --name web --replicas 2 --update-monitor 1ms", c.witness+":1")
	c.typed(t, "service update --force web")
	upgrade := func() {
		c.upgrade(t, "vm2", level8Release)
		eventually(t, "all managers have reported the upgrade", stepTimeout, func() error {
			return c.checkVersions(t, "0.9", nil)
		})
		c.waitAllReady(t)
	}

	// Neither that update nor a start outside of one has raised the level.
	upgrade()
	c.typed(t, "service scale web=3")
	c.downgrade(t, "vm2", old, level8Release)
	c.untilPrinted(t, "service ls", "3/3")

	upgrade()
	c.typed(t, "service update --force web")
	c.runOn(t, "vm2", "mount", "--bind", old, c.binary)
	must(t, c.StopDaemon(t.Context(), "vm2"))
	t.Log("start of the downgraded manager:", c.StartDaemon(t.Context(), "vm2"))
	eventually(t, "the downgraded manager says why it cannot run", stepTimeout, func() error {
		return contains(readFile(t, c.hosts[1].DaemonLog), "written by a newer version of miniswarm")
	})
	c.upgrade(t, "vm2", level8Release)
	c.untilPrinted(t, "service ls", "3/3")
}
