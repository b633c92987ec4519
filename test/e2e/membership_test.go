package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Nodes are promoted and demoted under load. No request fails, and no container is replaced. A change that would lose
// the quorum is refused. A manager that was removed while it was off says how to join again.
func TestMembership(t *testing.T) {
	c := ownCluster(t, "membership", lab.Options{Nodes: 4, Managers: 3, Cluster: true})
	ctx := t.Context()
	c.managers, c.workers = []string{"vm1", "vm2", "vm3", "vm4"}, nil
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "8", "--publish", "8080:8000",
		"--publish", "8081:8001", c.witness+":1")
	old := c.waitRunning(t, "w", 8)
	c.waitRouted(t, old, 8080, "vm1", "vm2", "vm3", "vm4")
	everywhere := []string{c.addr("vm1", 8080), c.addr("vm2", 8080), c.addr("vm3", 8080), c.addr("vm4", 8080)}
	c.waitRole(t, "vm4", swarm.NodeRoleWorker)
	kept := dialOpenAll(t, 6, c.addr("vm1", 8081), c.addr("vm4", 8081))
	p := startProbe(t, everywhere...)

	out := c.docker(t, "vm2", "node", "promote", "vm4")
	if !strings.Contains(out,
		"Node vm4 promoted to a manager in the swarm.") {
		t.Errorf("promote printed: %s", out)
	}
	took := c.waitRole(t, "vm4", swarm.NodeRoleManager)
	t.Logf("promoted and reachable after %.1f s", took.Seconds())

	former := c.currentLeader(t)
	rest := c.others(former)
	out = c.docker(t, rest[0], "node", "demote", former)
	if !strings.Contains(out,
		"Manager "+former+" demoted in the swarm.") {
		t.Errorf("demote printed: %s", out)
	}
	c.managers = rest
	t.Logf("leader demoted after %.1f s", c.waitRole(t, former, swarm.NodeRoleWorker).Seconds())
	if now := c.currentLeader(t); now == former {
		t.Errorf("%s is still the leader, but it is a worker", now)
	}
	if out, err := c.tryDocker(t, former, "node", "ls"); err == nil ||
		!strings.Contains(err.Error()+out, "Worker nodes can't be used to view or modify cluster state") {
		t.Errorf("node ls on a former manager: %s %v", out, err)
	}
	other := c.others(c.currentLeader(t))[0]
	c.docker(t, other, "node", "demote", other)
	c.waitRole(t, other, swarm.NodeRoleWorker)
	c.managers = c.others(other)
	c.docker(t, c.managers[0], "node", "promote", other)
	c.waitRole(t, other, swarm.NodeRoleManager)
	c.managers = append(c.managers, other)
	p.expectNoFailures(t, "while managers were promoted and demoted")
	if err := kept.checkAlive(); err != nil {
		t.Error(err)
	}
	expectSameContainers(t, old, c.waitRunning(t, "w", 8))

	// A manager fails. Now no other manager may leave, but the failed one can be demoted and removed.
	dead := c.others(c.currentLeader(t))[0]
	rest = c.others(dead)
	alive := slices.DeleteFunc([]string{"vm1", "vm2", "vm3", "vm4"}, func(h string) bool { return h == dead })
	before := c.waitRunning(t, "w", 8)
	must(t, c.Fail(ctx, dead))
	c.managers = rest
	eventually(t, "the failed manager is unreachable", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, rest[0], "node", "ls", "--filter", "name="+dead,
			"--format", "{{.Status}} {{.ManagerStatus}}")
		if err == nil && strings.TrimSpace(out) != "Down Unreachable" {
			err = errors.New(out)
		}
		return err
	})
	for _, refused := range []struct{ command, words string }{
		{
			"node demote " + rest[0],
			"can't remove member from the raft: this would result in a loss of quorum: " +
				"2 managers would remain, 1 of them can be reached, and 2 are needed",
		},
		{
			"swarm leave",
			"Removing this node leaves 1 managers out of 3. Without a Raft quorum your swarm will be inaccessible.",
		},
		{"node rm --force " + dead, "It must be demoted to worker before removal"},
	} {
		if out, err := c.tryDocker(t, rest[1], strings.Fields(refused.command)...); err == nil ||
			!strings.Contains(err.Error()+out, refused.words) {
			t.Errorf("docker %s: %s %v", refused.command, out, err)
		}
	}
	c.docker(t, rest[0], "node", "demote", dead)
	c.docker(t, rest[0], "node", "rm", "--force", dead)
	now := c.waitRunningElsewhere(t, "w", 8, dead)
	expectSameContainers(t, replicasOn(before, alive...), now)

	must(t, c.Start(ctx, dead))
	eventually(t, "the removed manager says how to join again, and has no containers", stepTimeout, func() error {
		info, err := c.swarm(dead).Info(ctx)
		if err != nil {
			return err
		}
		if info.Swarm.LocalNodeState != swarm.LocalNodeStateError ||
			!strings.Contains(info.Swarm.Error, `it was removed; to join again, run "docker swarm leave --force"`) {
			return fmt.Errorf("%s: %s", info.Swarm.LocalNodeState, info.Swarm.Error)
		}
		if out, err := c.tryDocker(t, dead, "node", "ls"); err == nil ||
			!strings.Contains(err.Error()+out, "it was removed") {
			return fmt.Errorf("node ls: %s %w", out, err)
		}
		if list, err := c.taskContainers(ctx, dead, true); err != nil || len(list) > 0 {
			return fmt.Errorf("%d containers: %w", len(list), err)
		}
		return nil
	})
	c.docker(t, dead, "swarm", "leave", "--force")
	token := strings.TrimSpace(c.docker(t, rest[0], "swarm", "join-token", "-q", "manager"))
	c.docker(t, dead, "swarm", "join", "--token", token, c.addr(rest[0], 2377))
	c.managers = append(c.managers, dead)
	c.waitRole(t, dead, swarm.NodeRoleManager)
	expectSameContainers(t, now, c.waitRunning(t, "w", 8))
}

// waitRole waits until a node has a role in every respect: in the list of nodes, in its certificate, in its own
// responses and on its disk.
func (c *testCluster) waitRole(t *testing.T, host string, want swarm.NodeRole) time.Duration {
	t.Helper()
	dir := filepath.Join(c.Dir(), host, "miniswarm")
	manager := want == swarm.NodeRoleManager
	return eventually(t, host+" is a "+string(want), stepTimeout, func() error {
		raw, err := os.ReadFile(filepath.Join(dir, "certificates", "swarm-node.crt"))
		if err != nil {
			return err
		}
		block, _ := pem.Decode(raw)
		if block == nil {
			return errors.New("the certificate is not PEM")
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return err
		}
		if ou := cert.Subject.OrganizationalUnit; !slices.Equal(ou, []string{"swarm-" + string(want)}) {
			return fmt.Errorf("its certificate is for %v", ou)
		}
		if _, err := os.Stat(filepath.Join(dir, "raft")); manager != (err == nil) {
			return fmt.Errorf("raft data on its disk: %w", err)
		}
		info, err := c.swarm(host).Info(t.Context())
		if err != nil || info.Swarm.ControlAvailable != manager {
			return fmt.Errorf("control available: %v, %w", info.Swarm.ControlAvailable, err)
		}
		asked := host
		if !manager {
			asked = c.others(host)[0]
		}
		node, _, err := c.swarm(asked).NodeInspectWithRaw(t.Context(), info.Swarm.NodeID)
		if err != nil {
			return err
		}
		if node.Spec.Role != want || node.Status.State != swarm.NodeStateReady ||
			manager != (node.ManagerStatus != nil) ||
			manager && node.ManagerStatus.Reachability != swarm.ReachabilityReachable {
			return fmt.Errorf("node %+v, manager %+v", node.Spec, node.ManagerStatus)
		}
		return nil
	})
}
