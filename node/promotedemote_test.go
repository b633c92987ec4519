package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	dockerclient "github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// nodeUpdate changes a node's spec through a daemon's API.
func nodeUpdate(t *testing.T, n *Node, id string, change func(*swarm.NodeSpec)) error {
	t.Helper()
	api := client(t, n)
	return wait.Update(t.Context(), func() error {
		node, _, err := api.NodeInspectWithRaw(t.Context(), id)
		if err != nil {
			return err
		}
		change(&node.Spec)
		return api.NodeUpdate(t.Context(), node.ID, node.Version, node.Spec)
	})
}

func nodeRemove(t *testing.T, n *Node, id string) error {
	t.Helper()
	return client(t, n).NodeRemove(t.Context(), id, swarm.NodeRemoveOptions{Force: true})
}

// client returns a client of a daemon's socket.
func client(t *testing.T, n *Node) *dockerclient.Client {
	t.Helper()
	api, err := dockerclient.NewClientWithOpts(
		dockerclient.WithHost("unix://"+n.cfg.Socket), dockerclient.WithAPIVersionNegotiation())
	must(t, err)
	t.Cleanup(func() { _ = api.Close() })
	return api
}

func isGone(path string) bool {
	_, err := os.Stat(path)
	return os.IsNotExist(err)
}

func TestWorkerIsPromotedAndDemoted(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	worker := c.nodes[1]
	id, before := worker.Info().NodeID, worker.current()
	for round := range 2 { // the remains of the first round must not disturb the second
		c.changeRole(worker, identity.Manager)
		c.awaitVoters(2)
		if nodeOf(t, worker, id).ID == "" {
			t.Fatalf("round %d: the new manager does not read the cluster", round)
		}
		if onDisk, err := worker.credentials.Identity(); err != nil || onDisk.Role != identity.Manager {
			t.Errorf("on disk: %+v, %v", onDisk, err)
		}
		c.changeRole(worker, identity.Worker)
		c.awaitVoters(1)
		wait.For(t, "worker without a replica, which a later recovery does not concern", func() bool {
			st, err := statedir.Load(worker.cfg.StateDir)
			return err == nil && st.RaftID == 0 && st.Managed == nil && isGone(before.raftDir())
		})
		if !isGone(filepath.Join(worker.cfg.StateDir, "manager.former")) {
			t.Error("a demoted manager has kept the cluster's secrets")
		}
		// The certificate may have the new role before the session names it.
		wait.For(t, "worker that refuses control as a worker", func() bool {
			_, err := worker.Control()
			return err != nil && err.Error() == apierror.IsWorker
		})
	}
	if worker.current() != before {
		t.Error("the node's other parts were restarted")
	}
}

// The leader is demoted again and again, until the last manager refuses.
func TestLeadersAreDemotedDownToTheLastManager(t *testing.T) {
	t.Parallel()
	managers := 3
	c := newTestCluster(t, managers, 1)
	if testAll() {
		c.changeRole(c.nodes[3], identity.Manager)
		c.changeRole(c.join(identity.Worker), identity.Manager)
		managers = 5
	}
	c.awaitVoters(managers)
	for want := managers - 1; want > 0; want-- {
		c.changeRole(c.leader(), identity.Worker)
		c.awaitVoters(want)
	}
	err := c.setRole(c.leader().Info().NodeID, identity.Worker)
	if err == nil || !strings.Contains(err.Error(), "attempting to demote the last manager of the swarm") {
		t.Errorf("the last manager: %v", err)
	}
	wait.For(t, "cluster in which all nodes are ready", func() bool {
		snap := snapshot(t, c.leader())
		if snap == nil {
			return false
		}
		for n := range snap.Nodes() {
			if n.Status.State != swarm.NodeStateReady {
				return false
			}
		}
		return true
	})
}

// A manager that leaves with --force is demoted first, so that the others keep their quorum.
func TestManagersThatLeaveAreDemotedFirst(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 0)
	leader := c.leader()
	lm := leader.manager()
	wait.Until(t, func() error { return lm.demoteSelf(t.Context()) }) // one attempt has only a few seconds
	c.awaitRole(leader, identity.Worker)
	c.awaitVoters(1)
	last := c.leader()
	must(t, last.manager().demoteSelf(t.Context()))
	if !last.Info().ControlAvailable {
		t.Error("the last manager has demoted itself")
	}
}

func TestTwoManagersAreDemotedAtOnce(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 0)
	leader := c.leader()
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return n == leader })
	errs := make(chan error, len(others))
	for _, n := range others {
		id := n.Info().NodeID
		go func() {
			errs <- nodeUpdate(t, leader, id, func(s *swarm.NodeSpec) { s.Role = identity.Worker })
		}()
	}
	for range others {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
	for _, n := range others {
		c.awaitRole(n, identity.Worker)
	}
	c.awaitVoters(1)
	if snapshot(t, leader) == nil {
		t.Error("the remaining manager cannot be used")
	}
}

// One of three managers fails. The other two are needed, which leave and demote say. The failed one can be demoted
// and removed, and hears how to join again when it is back.
func TestFailedManagerIsReplaced(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 0)
	i := c.follower()
	failedID := c.nodes[i].Info().NodeID
	c.stop(i)
	wait.For(t, "unreachable manager", func() bool {
		lm := c.leader().manager()
		return lm != nil && lm.manager.Reachability(failedID) == swarm.ReachabilityUnreachable
	})
	leader := c.leader()
	other := c.nodes[c.follower()]
	// The numbers are lower for a moment if one of the two is slow.
	for _, n := range []*Node{leader, other} {
		wait.Until(t, func() error {
			warning := n.manager().leaveWarning(t.Context()).Error()
			if !strings.Contains(warning, "Removing this node leaves 1 managers out of 3. Without a Raft quorum") {
				return fmt.Errorf("leave: %s", warning)
			}
			return nil
		})
	}
	const lossOfQuorum = "loss of quorum: 2 managers would remain, 1 of them can be reached, and 2 are needed"
	if err := c.setRole(other.Info().NodeID, identity.Worker); errorWith(err, lossOfQuorum) == nil {
		t.Errorf("demotion of one of the remaining two: %v", err)
	}
	err := nodeRemove(t, c.leader(), failedID)
	if err == nil || !strings.Contains(err.Error(), "It must be demoted to worker before removal") {
		t.Errorf("removal of a manager: %v", err)
	}

	c.mustSetRole(failedID, identity.Worker)
	c.awaitVoters(2)
	wait.For(t, "demoted node", func() bool { return nodeOf(t, c.leader(), failedID).Role == identity.Worker })
	back := c.restart(i) // it starts as the manager that it was
	c.awaitRole(back, identity.Worker)

	c.stop(i)
	must(t, nodeRemove(t, c.leader(), failedID))
	back = c.restart(i)
	wait.For(t, "removed node", func() bool { return back.Info().LocalNodeState == swarm.LocalNodeStateError })
	_, err = back.Control()
	for source, text := range map[string]string{"info": back.Info().Error, "API": fmt.Sprint(err)} {
		for _, want := range []string{
			"it was removed", `"docker swarm leave --force"`, `"docker swarm join --token TOKEN 127.0.0.1:`,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %s, want %q", source, text, want)
			}
		}
	}
	if logged(back, "node was removed from cluster", "'miniswarm leave --force'") == 0 ||
		logged(back, "docker swarm leave") > 0 {
		t.Error("the log does not name miniswarm's commands")
	}
	findings := back.checkup(t.Context()).Findings
	if !has(findings, "swarm", problems.Failure, "it was removed") {
		t.Errorf("doctor: %+v", findings)
	}
	for _, f := range findings {
		if f.Check == "session" || strings.Contains(f.Says, "context canceled") {
			t.Errorf("doctor reports a consequence of the removal: %+v", f)
		}
	}
}

// A node's disk is copied, state directory included, and both machines run.
func TestCopiedMachineIsRefused(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	// An original that is silent for three quarters of a period counts as restarted, and the copy gets its session. On a
	// busy machine the default period is too short for that.
	var now swarm.Swarm
	must(t, ask(t, c.leader(), http.MethodGet, "/swarm", nil, &now))
	now.Spec.Dispatcher.HeartbeatPeriod = 6 * time.Second
	must(t, ask(t, c.leader(), http.MethodPost, "/swarm/update?version="+now.Version.String(), now.Spec, nil))
	originals := []*Node{c.nodes[c.follower()]}
	if testAll() {
		originals = append(originals, c.nodes[3]) // the worker
	}
	for _, original := range originals {
		id := original.Info().NodeID
		copied := newNode(t, func(cfg *Config) {
			wait.Until(t, func() error { // the original may rename a temporary file meanwhile
				must(t, os.RemoveAll(cfg.StateDir))
				return os.CopyFS(cfg.StateDir, os.DirFS(original.cfg.StateDir))
			})
			cfg.ListenAddr = freePort(t) // on one machine, only one of the two can have the cluster port
		})
		stop := run(t, copied)
		wait.For(t, "copy that knows that it is one", func() bool {
			text := copied.Info().Error
			return strings.Contains(text, "already connected from another machine") &&
				strings.Contains(text, `"miniswarm leave --force"`)
		})
		// A copied manager also has no quorum, but that is not the reason.
		var info struct{ Swarm swarm.Info }
		must(t, ask(t, copied, http.MethodGet, "/info", nil, &info))
		if !strings.Contains(info.Swarm.Error, "another machine") {
			t.Errorf("info of the copy: %s", info.Swarm.Error)
		}
		if info.Swarm.NodeID != "" {
			t.Error("the copy reports the original's node ID as its own")
		}
		findings := copied.checkup(t.Context()).Findings
		if !has(findings, "session", problems.Failure, "already connected from another machine") {
			t.Errorf("doctor on the copy: %+v", findings)
		}
		c.awaitSession(original)
		addr := nodeOf(t, c.leader(), id).ManagerAddr
		if addr != "" && addr != original.current().state.AdvertiseAddr {
			t.Errorf("the copy has replaced the manager's address by %s", addr)
		}
		if text := original.Info().Error; text != "" {
			t.Errorf("info of the original: %s", text)
		}
		role := nodeOf(t, c.leader(), id).Spec.Role
		must(t, copied.Leave(t.Context(), true))
		if n := nodeOf(t, c.leader(), id); n.Spec.Role != role || n.Status.State != swarm.NodeStateReady {
			t.Errorf("after the copy has left, the original is a %s and %s", n.Spec.Role, n.Status.State)
		}
		must(t, stop())
	}
	c.awaitVoters(3)
}

// Another part of the node fails at once. The replica that was opened for the manager is closed.
func TestManagerThatNeverRunsIsClosed(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	must(t, stop())
	n, err = New(n.cfg)
	must(t, err)
	must(t, n.loadDataKeys())
	_, err = n.credentials.Load()
	must(t, err)
	st, err := statedir.Load(n.cfg.StateDir)
	must(t, err)
	m, err := newMembership(n, st, nil, nil)
	must(t, err)
	first := m.manager()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := m.roles.Run(ctx); !errors.Is(err, context.Canceled) || m.manager() != nil {
		t.Errorf("it ends with %v and manager %v", err, m.manager())
	}
	if err := first.store.Run(ctx); err == nil || !strings.Contains(err.Error(), "started twice") {
		t.Errorf("its replica is still open: %v", err)
	}
	must(t, m.close())
}

func TestPromotedWorkerIsNotReadyAtFirst(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	m := emptyMembership(n, &statedir.State{}, "n1")
	must(t, m.prepareRenewer())
	n.membership, n.local = m, swarm.LocalNodeStateActive
	for _, c := range []struct {
		role swarm.NodeRole
		want string
	}{
		{identity.Worker, apierror.IsWorker}, {identity.Manager, apierror.NotReady},
		{identity.Worker, apierror.IsWorker},
	} {
		m.onNode(&cluster.Node{Role: c.role})
		if _, err := n.Control(); err == nil || err.Error() != c.want {
			t.Errorf("a node that should be a %s: %v", c.role, err)
		}
	}
}

// The leader stops. A worker that joined when there was only that manager finds the next one, which marks the former
// leader as down.
func TestWorkerFindsTheNextLeader(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	former, worker := c.nodes[0], c.nodes[1]
	c.join(identity.Manager)
	c.join(identity.Manager)
	c.awaitVoters(3)
	wait.For(t, "worker that knows three managers", func() bool { return len(worker.Info().RemoteManagers) == 3 })
	c.stop(0)
	wait.For(t, "next leader that marks the former one as down", func() bool {
		return nodeOf(t, c.leader(), former.Info().NodeID).Status.State == swarm.NodeStateDown
	})
	c.awaitSession(worker)
	wait.For(t, "ready worker", func() bool {
		return nodeOf(t, c.leader(), worker.Info().NodeID).Status.State == swarm.NodeStateReady
	})
}
