package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/release"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// level4Release is 0.5.
const level4Release = "0a9e312a"

// level5Release is 0.6.
const level5Release = "9276f4d1"

// level6Release is 0.7.
const level6Release = "075d2c46"

// level7Release is 0.8.
const level7Release = "3b4cba4d"

// level8Release is 0.9.
const level8Release = "30e72a3a"

// latestRelease is the commit from which most users upgrade.
const latestRelease = "d2f4ce09"

// releasedBinary returns the command of an earlier commit. A script builds it beforehand, because a compiler beside the
// labs would starve their daemons.
func releasedBinary(t *testing.T, commit string) string {
	t.Helper()
	needLab(t)
	out, err := exec.CommandContext(t.Context(), "../../scripts/old-releases.sh", "--path", commit).CombinedOutput()
	if err != nil {
		t.Fatalf("the binary of commit %s: %v\n%s", commit, err, out)
	}
	return strings.TrimSpace(string(out))
}

// downgrade restarts a host's daemon with the binary of an earlier commit. Each host has its own mounts, and so can
// have its own version under the same path.
func (c *testCluster) downgrade(t *testing.T, host, binary, commit string) {
	t.Helper()
	c.downgraded = append(c.downgraded, host)
	if v := c.restartAfter(t, host, "mount", "--bind", binary, c.binary); !strings.Contains(v, commit) {
		t.Fatalf("%s does not run %s: %s", host, commit, v)
	}
}

// upgrade undoes downgrade.
func (c *testCluster) upgrade(t *testing.T, host, commit string) {
	t.Helper()
	if v := c.restartAfter(t, host, "umount", "--lazy", c.binary); strings.Contains(v, commit) {
		t.Fatalf("%s still runs %s: %s", host, commit, v)
	}
}

// upgradeAtOnce stops the daemons of all managers, and starts them with this version.
func (c *testCluster) upgradeAtOnce(t *testing.T) {
	t.Helper()
	for _, host := range c.managers {
		must(t, c.StopDaemon(t.Context(), host))
		c.runOn(t, host, "umount", "--lazy", c.binary)
	}
	for _, host := range c.managers {
		must(t, c.StartDaemon(t.Context(), host))
	}
	c.waitUpgraded(t)
}

// waitUpgraded waits until no node counts as older than the previous release. A node is still Ready from before its
// restart, so that state does not show that it has reported its version.
func (c *testCluster) waitUpgraded(t *testing.T) {
	t.Helper()
	tooOld := "is older than " + cluster.MinFeatureLevel.MinVersion()
	eventually(t, "all nodes have reported their upgrade", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, "vm1", "doctor", "--format", "json")
		if !strings.Contains(out, `"quorum"`) || strings.Contains(out, tooOld) {
			return fmt.Errorf("doctor printed %s (%v)", out, err)
		}
		return nil
	})
	c.waitAllReady(t)
}

// restartAfter runs a command on a host, restarts its daemon, and returns the version that it reports.
func (c *testCluster) restartAfter(t *testing.T, host string, command ...string) string {
	t.Helper()
	c.runOn(t, host, command...)
	must(t, c.StopDaemon(t.Context(), host))
	must(t, c.StartDaemon(t.Context(), host))
	v, err := c.swarm(host).ServerVersion(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(v)
}

// A cluster of the previous release is upgraded node by node. No request fails and no container restarts. After each
// step, all nodes take part in an update, whichever version leads.
func TestUpgradeFromLatestRelease(t *testing.T) {
	const commit, number = latestRelease, "0.10"
	c := ownCluster(t, "release", lab.Options{Nodes: 4})
	old := releasedBinary(t, commit)
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, []string{"vm4"}
	nodes := []string{"vm1", "vm2", "vm3", "vm4"}
	var addrs []string
	for _, host := range nodes {
		c.downgrade(t, host, old, commit)
		addrs = append(addrs, c.addr(host, 80))
	}
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	for host, role := range map[string]string{"vm2": "manager", "vm3": "manager", "vm4": "worker"} {
		token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", role))
		c.miniswarm(t, host, "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	}
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "back")
	c.miniswarm(t, "vm1", "secret", "create", "key", writeFile(t, "key", "text"))
	for name, port := range map[string]string{"web": "80:8000", "changing": "81:8000"} {
		c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", name, "--mode", "global", "--publish", port,
			"--network", "back", "--secret", "key", "--update-parallelism", "0", "--update-monitor", "1ms",
			c.witness+":1")
	}
	allRespond := func(service string, port int) []replica {
		t.Helper()
		all, names := c.waitRunning(t, service, len(nodes)), map[string]string{}
		for _, r := range all {
			names[r.id[:12]] = r.host
		}
		for _, host := range nodes {
			eventually(t, "all replicas of "+service+" answer on "+host, stepTimeout, func() error {
				request := func() (response, error) { return ask(t.Context(), c.addr(host, port)) }
				return askAllReplicas(names, 10, request, "")
			})
		}
		return all
	}
	before := allRespond("web", 80)

	p, older := startProbe(t, addrs...), slices.Clone(nodes)
	// vm1 leads at first. Once the third manager has restarted, a new leader has an old worker.
	for _, host := range []string{"vm2", "vm1", "vm3", "vm4"} {
		c.upgrade(t, host, commit)
		c.waitAllReady(t)
		for _, m := range c.managers {
			eventually(t, m+" answers", stepTimeout, func() error {
				_, err := c.tryMiniswarm(t, m, "node", "ls")
				return err
			})
		}
		older = slices.DeleteFunc(older, func(h string) bool { return h == host })
		eventually(t, "the versions are named after "+host, stepTimeout, func() error {
			return c.checkVersions(t, number, older)
		})
		c.miniswarm(t, "vm2", "service", "restart", "--quiet", "changing")
		allRespond("changing", 81)
		eventually(t, host+" answers over IPv6", stepTimeout, func() (err error) {
			for i := 0; i < 2*len(nodes) && err == nil; i++ {
				_, err = ask(t.Context(), c.addr6(host, 80))
			}
			return err
		})
		c.miniswarm(t, "vm2", "service", "logs", "web")
		c.miniswarm(t, "vm2", "service", "exec", before[3].task, "/witness", "get", "http://changing:8000/")
	}
	p.expectNoFailures(t, "the upgrade")
	expectSameContainers(t, before, allRespond("web", 80))
	eventually(t, "replicas that the release has started see IPv6 clients", stepTimeout, func() error {
		request := func() (response, error) { return ask(t.Context(), c.addr6("vm1", 80)) }
		return askAllReplicas(byShortID(before), 10, request, c.MachineAddr6().String())
	})
}

// checkVersions checks what node ls and doctor say on vm2, which is upgraded, while the older nodes run that number.
func (c *testCluster) checkVersions(t *testing.T, number string, older []string) error {
	out, err := c.Output(t.Context(), "vm2", "sh", "-c", `exec 2>&1; "$0" node ls && { "$0" doctor || :; }`, c.binary)
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	text := strings.Join(strings.Fields(out), " ") // doctor wraps its lines
	if len(older) == 0 {
		if strings.Contains(text, "different versions") {
			return fmt.Errorf("all nodes are upgraded, but:\n%s", out)
		}
		return nil
	}
	number += `(\+[0-9a-f]{8})?` // a node also reports its commit
	// An older leader words doctor's finding, and leaves node ls with the feature levels.
	current := "(" + cluster.CurrentFeatureLevel.Version() + "|" + release.Number + `\S*)`
	wanted := []string{
		"of miniswarm: " + number + " on " + strings.Join(older, ", ") + " " + current + " on .*vm2",
		"the nodes run different versions: ",
	}
	if slices.Equal(older, c.workers) {
		own := strings.TrimPrefix(strings.TrimSpace(c.miniswarm(t, "vm2", "--version")), "miniswarm version ")
		upgraded := regexp.QuoteMeta(own) + " on vm1, vm2, vm3"
		wanted = []string{
			"of miniswarm: " + number + " on vm4 " + upgraded,
			"upgrade is incomplete.*: " + number + " on vm4; " + upgraded,
		}
	}
	for _, want := range wanted {
		if !regexp.MustCompile(want).MatchString(text) {
			return fmt.Errorf("%q is missing in:\n%s", want, out)
		}
	}
	return nil
}
