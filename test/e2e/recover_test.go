package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// A cluster that has lost the majority of its managers is recovered from a remaining manager, and then from a backup on
// another machine. Containers keep running, the lost managers do no harm when they return, and no node goes Down in
// between (F16).
func TestRecover(t *testing.T) {
	c := ownCluster(t, "recover", lab.Options{Nodes: 4, Managers: 3, Cluster: true})
	ctx := t.Context()
	c.waitAllReady(t)
	c.miniswarm(t, "vm2", "service", "create", "--detach", "--name", "w", "--replicas", "8", "--publish", "8080:8000",
		"--publish", "8081:8001", c.witness+":1")
	old := c.waitRunning(t, "w", 8)
	ledger := &writeLog{c: c}
	wr := ledger.write(t, c.managers...)
	wr.acknowledged(t, 20)
	wr.stop()
	leader := c.currentLeader(t)
	survivor, wiped, kept := c.others(leader)[0], leader, c.others(leader)[1]
	ledger.check(t, survivor)
	file, keyFile := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(backup.NewRecoveryKey().Text()), 0o600); err != nil {
		t.Fatal(err)
	}

	// Two of three managers lose power, and one of them its disk. Requests to the two remaining nodes fail only until
	// the lost nodes are noticed.
	c.waitRouted(t, old, 8080, survivor, "vm4")
	p := startProbe(t, c.addr(survivor, 8080), c.addr("vm4", 8080))
	lost := time.Now()
	onAll(t, []string{wiped, kept}, func(host string) error { return c.Fail(ctx, host) })
	if err := os.RemoveAll(filepath.Join(c.Dir(), wiped, "miniswarm")); err != nil {
		t.Fatal(err)
	}
	var plan, report backup.Report
	out := c.miniswarm(t, survivor, "recover", "--dry-run", "--format", "json")
	if err := json.Unmarshal([]byte(out), &plan); err != nil {
		t.Fatal(err)
	}
	if !plan.DryRun || len(plan.Dropped) != 2 || plan.Objects["service"] != 1 || plan.Objects["node"] != 4 ||
		plan.MayMiss == "" {
		t.Errorf("the dry run reports %+v", plan)
	}
	if err := ledger.tryWrite(ctx, survivor); err == nil {
		t.Error("a write was acknowledged after a dry run")
	}
	eventually(t, "the remaining manager recovers the cluster", stepTimeout, func() (err error) {
		// The manager refuses to recover while it still knows a leader.
		out, err = c.tryMiniswarm(t, survivor, "recover", "--format", "json")
		return err
	})
	recovered := time.Now()
	if err := json.Unmarshal([]byte(out), &report); err != nil || report.NodeID != plan.NodeID ||
		report.Index < plan.Index {
		t.Errorf("recover reports %s, the dry run reported %+v (%v)", out, plan, err)
	}
	c.managers = []string{survivor}
	now := c.waitRunning(t, "w", 8)
	t.Logf("recover -> all replicas run: %.1f s", time.Since(recovered).Seconds())
	expectSameContainers(t, replicasOn(old, survivor, "vm4"), now)
	p.expectRecovered(t, "clients of the remaining nodes", lost)
	ledger.check(t, survivor)
	wr = ledger.write(t, survivor)
	wr.acknowledged(t, 20)
	wr.stop()

	// The lost managers return: one as a new machine, the other with the log of the old cluster. The cluster refuses
	// the latter as a manager, and it continues as a worker. Nothing else changes.
	p = startProbe(t, c.addr(survivor, 8080), c.addr("vm4", 8080))
	onAll(t, []string{wiped, kept}, func(host string) error { return c.Start(ctx, host) })
	eventually(t, "the manager with the old log is refused", stepTimeout, func() error {
		return c.checkRefused(ctx, kept, "was recovered without this manager")
	})
	if out, err := c.tryMiniswarm(t, kept, "node", "ls"); err == nil ||
		!strings.Contains(out+err.Error(), "node promote") {
		t.Errorf("node ls on the refused manager does not say how to promote it: %s (%v)", out, err)
	}
	c.waitNodeState(t, kept, "Ready")
	// The containers that are left on the new machine belong to no task. Its old networks stay there until the node
	// gets new ones.
	if _, err := c.Output(ctx, wiped, "sh", "-c", "docker ps -aq | xargs -r docker rm -f"); err != nil {
		t.Error(err)
	}
	expectSameContainers(t, now, c.waitRunning(t, "w", 8))
	eventually(t, "every container has a task", stepTimeout, func() error { return c.checkContainers(ctx) })
	c.waitReachable(t, 1)
	p.expectNoFailures(t, "while the lost managers returned")
	c.miniswarm(t, survivor, "service", "update", "--force", "--update-parallelism", "0", "w")
	now = c.waitRunning(t, "w", 8)
	if len(replicasOn(now, kept)) == 0 {
		t.Errorf("no replica is on %s: %v", kept, replicasPerHost(now))
	}

	// The recovered manager is lost for good. Another machine with another address replaces it from a backup. The other
	// nodes need a command each to find it.
	c.miniswarm(t, survivor, "service", "create", "--detach", "--name", "job", "--mode", "replicated-job",
		"--schedule", "@every 1s", "--schedule-overlap", "replace", "--constraint", "node.hostname=="+wiped,
		c.witness+":1")
	c.miniswarm(t, survivor, "backup", "--key-file", keyFile, file)
	out = c.miniswarm(t, kept, "backup", "--check", "--key-file", keyFile, file)
	if !strings.Contains(out, "can be restored") {
		t.Errorf("backup --check prints %s", out)
	}
	c.miniswarm(t, survivor, "service", "rm", "job")
	c.tryBackup(t, wiped, file, keyFile)
	c.miniswarm(t, survivor, "backup", "--force", "--key-file", keyFile, file)
	p = startProbe(t, c.addr("vm4", 8080), c.addr(kept, 8080))
	lost = time.Now()
	must(t, c.Fail(ctx, survivor))
	out = c.miniswarm(t, wiped, "recover", "--advertise-addr", "eth0", "--from", file, "--key-file", keyFile)
	rejoin := "miniswarm rejoin " + c.addr(wiped, 2377)
	if !strings.Contains(out, rejoin) || !strings.Contains(out, "--availability drain") {
		t.Errorf("recover does not say how other nodes rejoin, and how to end the wait:\n%s", out)
	}
	c.managers = []string{wiped}
	time.Sleep(personDelay)
	c.restartOnlyManager(t, wiped)
	time.Sleep(personDelay)
	if out := c.runScript(t, wiped, c.binary+" node ls 2>&1"); !strings.Contains(out, rejoin) {
		t.Errorf("node ls does not say what is waited for:\n%s", out)
	}
	for _, host := range []string{"vm4", kept} {
		c.miniswarm(t, host, "rejoin", c.addr(wiped, 2377))
	}
	now2 := c.waitRunning(t, "w", 8)
	expectSameContainers(t, replicasOn(now, "vm4", kept), now2)
	p.expectRecovered(t, "clients while another machine replaces the manager", lost)
	ledger.check(t, wiped)

	// The old manager returns after all, so there are two clusters. No node goes back to the old cluster, and the old
	// manager joins the new cluster when it is told to.
	must(t, c.Start(ctx, survivor))
	eventually(t, "the old manager leads its own cluster", stepTimeout, func() error {
		_, err := c.swarm(survivor).NodeList(ctx, swarm.NodeListOptions{})
		return err
	})
	c.miniswarm(t, survivor, "rejoin", c.addr(wiped, 2377))
	if err := c.checkRefused(ctx, survivor, "was recovered without this manager"); err != nil {
		t.Error(err)
	}
	c.waitNodeState(t, survivor, "Ready")
	for _, host := range []string{kept, survivor} { // their logs may have changes that the recoveries lack
		logs, _ := filepath.Glob(filepath.Join(c.Dir(), host, "miniswarm", "manager.former", "raft", "*"))
		if len(logs) == 0 {
			t.Errorf("%s has deleted its log", host)
		}
	}
	expectSameContainers(t, now2, c.waitRunning(t, "w", 8))
	eventually(t, "every container has a task", stepTimeout, func() error { return c.checkContainers(ctx) })
	c.waitReachable(t, 1)

	c.miniswarm(t, survivor, "leave")
	for _, secrets := range []string{"manager.former", "set-aside", "raft*", "certificates/*"} {
		if left, _ := filepath.Glob(filepath.Join(c.Dir(), survivor, "miniswarm", secrets)); len(left) > 0 {
			t.Errorf("leave has left %s", left)
		}
	}
}

// personDelay is a short time for a person who has to log in to another machine, and more than twice the silence after
// which a node is Down.
const personDelay = 8 * time.Second

// restartOnlyManager restarts the daemon of a host whose cluster has no other manager, and waits until it leads.
func (c *testCluster) restartOnlyManager(t *testing.T, host string) {
	t.Helper()
	if err := errors.Join(c.StopDaemon(t.Context(), host), c.StartDaemon(t.Context(), host)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the manager leads again", stepTimeout, func() error {
		_, err := c.swarm(host).NodeList(t.Context(), swarm.NodeListOptions{})
		return err
	})
}

// tryBackup tries a backup on a host that is no node. The backup has replicas that could run there, and a job "job"
// that is due.
func (c *testCluster) tryBackup(t *testing.T, host, file, keyFile string) {
	t.Helper()
	c.miniswarm(t, host, "recover", "--trial", "--advertise-addr", "eth0", "--from", file, "--key-file", keyFile)
	runs := func() string {
		return c.miniswarm(t, host, "service", "inspect", "--format", "{{.JobStatus.JobIteration.Index}}", "job")
	}
	before := runs()
	c.restartOnlyManager(t, host)
	time.Sleep(personDelay)
	if all, err := c.taskContainers(t.Context(), host, true); err != nil || len(all) > 0 {
		t.Errorf("the trial has %d containers (%v)", len(all), err)
	}
	if after := runs(); after != before {
		t.Errorf("the trial has started run %s of the job", after)
	}
	c.miniswarm(t, host, "leave", "--force")
}

// checkRefused returns an error unless a host reports that it is no longer a manager, and why.
func (c *testCluster) checkRefused(ctx context.Context, host, why string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	info, err := c.swarm(host).Info(ctx)
	switch {
	case err != nil:
		return err
	case info.Swarm.ControlAvailable || info.Swarm.LocalNodeState != swarm.LocalNodeStateActive:
		return fmt.Errorf("%s is %s, manager: %v", host, info.Swarm.LocalNodeState, info.Swarm.ControlAvailable)
	case !strings.Contains(info.Swarm.Error, why):
		return errors.New("its Swarm error is: " + info.Swarm.Error)
	}
	return nil
}
