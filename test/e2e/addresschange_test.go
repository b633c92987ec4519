package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// The machines' addresses change while everything runs, and the daemons are not told (F18). Then machines are copied
// (F20). Containers keep running, and every node keeps its identity.
func TestMoved(t *testing.T) {
	f := newFaultCluster(t, "moved", 0)
	f.runScenarios(t, []scenario{
		{"the worker's address changes", func(t *testing.T) { f.changeAddress(t, "vm4") }},
		{"a follower's address changes", func(t *testing.T) { f.changeAddress(t, f.others(f.currentLeader(t))[0]) }},
		{"the leader's address changes", func(t *testing.T) { f.changeAddress(t, f.currentLeader(t)) }},
		{"a follower returns at another address", f.comesBackElsewhere},
		{"all managers' addresses change at once", f.allMove},
		{"a worker is copied", func(t *testing.T) { f.copied(t, "vm4") }},
		{"a manager is copied", func(t *testing.T) { f.copied(t, f.others(f.currentLeader(t))[0]) }},
	})
}

// moveTo changes the addresses of all these hosts at once. It does not wait for the cluster to notice.
func (f *faultCluster) moveTo(t *testing.T, hosts ...string) {
	t.Helper()
	onAll(t, hosts, func(host string) error {
		_, err := f.Move(t.Context(), host, netip.Addr{})
		return err
	})
	var err error
	f.hosts, err = f.Hosts()
	must(t, err)
}

// waitAddresses waits until the cluster knows the hosts by their current addresses. It returns how long that took.
func (f *faultCluster) waitAddresses(t *testing.T, through string, hosts ...string) time.Duration {
	t.Helper()
	return eventually(t, "the cluster knows the nodes' new addresses", stepTimeout, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		nodes, err := f.swarm(through).NodeList(ctx, swarm.NodeListOptions{})
		if err != nil {
			return err
		}
		for _, n := range nodes {
			name := n.Description.Hostname
			if !slices.Contains(hosts, name) {
				continue
			}
			if n.Status.Addr != hostOf(f.addr(name, 1)) || n.ManagerStatus != nil &&
				n.ManagerStatus.Addr != f.addr(name, 2377) {
				return fmt.Errorf("%s is at %s, but the cluster has %s, %+v", name, f.addr(name, 2377), n.Status.Addr,
					n.ManagerStatus)
			}
		}
		return nil
	})
}

// changeAddress changes the address of a host. Its tasks keep running, and clients of the other hosts see errors for a
// moment at most.
func (f *faultCluster) changeAddress(t *testing.T, host string) {
	through := f.others(host)
	p := startProbe(t, f.publishedAddrs(host)...)
	moved := time.Now()
	f.expectShortSilenceWithoutEffect(t, through, func() {
		moved = time.Now()
		f.moveTo(t, host)
		f.waitAddresses(t, through[0], host)
	})
	t.Logf("address of %s changed -> known to the cluster, all healthy after %.1f s", host, time.Since(moved).Seconds())
	p.expectRecovered(t, "clients of the other nodes", moved)
}

// comesBackElsewhere changes a manager's address while its daemon is stopped.
func (f *faultCluster) comesBackElsewhere(t *testing.T) {
	host := f.others(f.currentLeader(t))[0]
	f.expectShortSilenceWithoutEffect(t, f.others(host), func() {
		must(t, f.KillDaemon(t.Context(), host))
		f.moveTo(t, host)
		must(t, f.StartDaemon(t.Context(), host))
		f.waitAddresses(t, f.others(host)[0], host)
	})
}

// allMove changes the addresses of all managers at once, so that no manager finds another. The other managers and the
// worker have to be told the new address of one manager.
func (f *faultCluster) allMove(t *testing.T) {
	before := f.waitHealthy(t)
	f.moveTo(t, f.managers...)
	moved := time.Now()
	eventually(t, "doctor advises managers that lost each other to rejoin", stepTimeout, func() error {
		d, err := f.doctor(t, "vm1")
		if err != nil {
			return err
		}
		for _, one := range d.Node.Findings {
			if one.Check == "managers" && one.Level == "failure" && strings.Contains(one.Cure, "miniswarm rejoin") {
				return nil
			}
		}
		return fmt.Errorf("%+v", d.Node.Findings)
	})
	told := time.Now()
	onAll(t, []string{"vm2", "vm3", "vm4"}, func(host string) error {
		return wait.Within(t.Context(), stepTimeout, func() error {
			_, err := f.tryMiniswarm(t, host, "rejoin", f.addr("vm1", 2377))
			return err
		})
	})
	t.Logf("rejoin with one address -> all nodes have sessions: %.1f s", time.Since(told).Seconds())
	f.waitAddresses(t, "vm1", f.managers...)
	now := f.waitHealthy(t)
	t.Logf("all managers' addresses changed -> cluster healthy after %.1f s", time.Since(moved).Seconds())
	// A node that did not find the new leader within the grace period was set Down, and its tasks were replaced.
	late := f.nodesSetDown(t, moved)
	t.Logf("set Down by the new leader: %v", late)
	inTime := slices.DeleteFunc(f.nodes(), func(host string) bool { return slices.Contains(late, host) })
	expectSameContainers(t, replicasOn(before, inTime...), now)
	f.spreadReplicas(t)
}

// nodesSetDown returns the hosts that a leader has set Down since then, according to the managers' logs.
func (f *faultCluster) nodesSetDown(t *testing.T, since time.Time) []string {
	t.Helper()
	var down []string
	for _, host := range f.managers {
		for line := range strings.Lines(readFile(t, f.hostNamed(t, host).DaemonLog)) {
			at, err := time.Parse(time.RFC3339Nano, between(line, "time=", " "))
			if err == nil && at.After(since) && strings.Contains(line, `msg="node is down"`) {
				down = append(down, between(line, "hostname=", " "))
			}
		}
	}
	return down
}

// copied starts a copy of a host beside the original. The original keeps running. The copy is refused, says what to do,
// and leaves the cluster.
func (f *faultCluster) copied(t *testing.T, host string) {
	ctx := t.Context()
	before, tasks := f.waitHealthy(t), f.taskIDs(t)
	// The original is frozen while its disk is copied; see allowSilence.
	f.miniswarm(t, f.leader(), "update", "--dispatcher-heartbeat", "8s")
	name, err := f.Copy(ctx, host)
	must(t, err)
	f.miniswarm(t, f.leader(), "update", "--dispatcher-heartbeat", "1s")
	p := startProbe(t, f.publishedAddrs(host)...)
	began := time.Now()
	eventually(t, "the copy says that it is a duplicate", stepTimeout, func() error {
		info, err := f.swarm(name).Info(ctx)
		other := "already connected from another machine at " + hostOf(f.addr(host, 1))
		if err == nil && (!strings.Contains(info.Swarm.Error, other) ||
			!strings.Contains(info.Swarm.Error, "miniswarm leave --force")) {
			err = fmt.Errorf("its Swarm error is %q", info.Swarm.Error)
		}
		return err
	})
	t.Logf("copy of %s started -> reports itself as a duplicate after %.1f s", host, time.Since(began).Seconds())
	d, err := f.doctor(t, name)
	must(t, err)
	must(t, d.check(wantFinding{name, "session", "failure", "already connected from another machine"}))
	log := readFile(t, f.hostNamed(t, f.currentLeader(t)).DaemonLog)
	if !strings.Contains(log, "duplicate node ID: second machine refused") {
		t.Error("the leader's log does not report the duplicate node")
	}
	now := f.waitHealthy(t)
	expectSameContainers(t, before, now)
	p.expectNoFailures(t, "clients of the other nodes while the copy runs")

	// When the copy leaves, it removes its containers.
	runs, err := f.taskContainers(ctx, name, false)
	must(t, err)
	t.Logf("the copy runs %d of the original's containers", len(runs))
	said, err := f.Output(ctx, name, "sh", "-c", f.binary+" leave --force 2>&1")
	if err != nil || strings.Contains(said, "node rm") {
		t.Errorf("leave must succeed, and must not advise removing the original: %v\n%s", err, said)
	}
	if left, err := f.taskContainers(ctx, name, true); err != nil || len(left) > 0 {
		t.Errorf("the copy has left the cluster, but still has containers: %+v (%v)", left, err)
	}
	token := strings.TrimSpace(f.miniswarm(t, f.leader(), "token", "-q", "worker"))
	f.miniswarm(t, name, "join", "--token", token, f.addr(f.leader(), 2377))
	f.waitNodeState(t, name, "Ready")
	f.miniswarm(t, name, "leave")
	f.waitNodeState(t, name, "Down")
	f.miniswarm(t, f.leader(), "node", "rm", name)
	expectSameContainers(t, before, f.waitHealthy(t))
	if now := f.taskIDs(t); len(now) != len(tasks) {
		t.Errorf("tasks were %v and are %v", tasks, now)
	}
	must(t, f.Fail(ctx, name))
}

func (c *testCluster) hostNamed(t *testing.T, host string) lab.Host {
	t.Helper()
	h, err := c.Host(host)
	if err != nil {
		t.Fatal(err)
	}
	return h
}
