package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// A lost manager is Down after the usual time. A worker that cannot know the new address is not, also after a restart
// of the manager.
func TestRecoveryAtANewAddressAwaitsWorkers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 1)
	lost, n, worker := c.nodes[0].Info().NodeID, c.nodes[1], c.nodes[2]
	id := worker.Info().NodeID
	wait.For(t, "manager that knows the worker as ready", func() bool {
		known := n.manager().store.Snapshot().Node(id)
		return known != nil && known.Status.State == swarm.NodeStateReady
	})
	c.stop(0)
	addr := freePort(t)
	_, err := n.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true, ListenAddr: addr, AdvertiseAddr: addr})
	must(t, err)
	n = c.restart(1)
	wait.For(t, "lost manager that is down", func() bool { return nodeOf(t, n, lost).Status.State == swarm.NodeStateDown })
	got := nodeOf(t, n, id).Status
	if got.State != swarm.NodeStateUnknown || !strings.Contains(got.Message, "miniswarm rejoin "+addr) {
		t.Errorf("the worker is %+v", got)
	}
	must(t, worker.Rejoin(t.Context(), addr))
	awaitSession(t, n, worker)
	if got := nodeOf(t, n, id).Status; got.State != swarm.NodeStateReady || got.Message != "" {
		t.Errorf("after its rejoin the worker is %+v", got)
	}
}

// The containers of a manager that is alive still run, so they must not start a second time.
func TestRecoveryAwaitsAManagerThatIsAlive(t *testing.T) {
	t.Parallel()
	c, secret := newTestCluster(t, 2, 0), backup.NewRecoveryKey()
	alive := c.nodes[0]
	id, lost := alive.Info().NodeID, c.nodes[1].Info().NodeID
	for _, n := range c.nodes {
		c.awaitSession(n)
	}
	data := backUp(t, alive, secret)
	c.stop(1)
	n, addr := c.addDaemon(), freePort(t)
	req := backup.RecoverRequest{FromBackup: true, Secret: secret.Text(), ListenAddr: addr, AdvertiseAddr: addr}
	r, err := n.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	wait.For(t, "lost manager that is down", func() bool { return nodeOf(t, n, lost).Status.State == swarm.NodeStateDown })
	if got := nodeOf(t, n, id).Status; got.State != swarm.NodeStateUnknown || len(r.Awaited) != 1 {
		t.Fatalf("the manager that is alive is %+v, and the report awaits %v", got, r.Awaited)
	}
	must(t, alive.Rejoin(t.Context(), addr))
	awaitSession(t, n, alive)
	if got := nodeOf(t, n, id); got.Status.State != swarm.NodeStateReady || got.Spec.Role != swarm.NodeRoleWorker {
		t.Errorf("after its rejoin it is %+v", got)
	}
}

func TestTrialDrainsAllNodesAndStaysAwayFromTheCluster(t *testing.T) {
	t.Parallel()
	c, secret := newTestCluster(t, 1, 1), backup.NewRecoveryKey()
	data := backUp(t, c.nodes[0], secret)
	req := backup.RecoverRequest{FromBackup: true, Secret: secret.Text(), Trial: true, Force: true}
	for _, n := range c.nodes {
		_, err := n.Recover(t.Context(), req, bytes.NewReader(data))
		if errorWith(err, "another machine") == nil {
			t.Errorf("a trial on a node: %v", err)
		}
	}
	n := c.addDaemon()
	req.ListenAddr, req.AdvertiseAddr = freePort(t), c.nodes[0].current().state.AdvertiseAddr
	_, err := n.Recover(t.Context(), req, bytes.NewReader(data))
	if errorWith(err, "another address") == nil {
		t.Errorf("a trial at a manager's address: %v", err)
	}

	req.AdvertiseAddr = req.ListenAddr
	r, err := n.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	if !r.Trial || len(r.Awaited) > 0 {
		t.Errorf("the report is %+v", r)
	}
	n = c.restart(2)
	awaitSession(t, n, n)
	for o := range snapshot(t, n).Nodes() {
		if o.Spec.Availability != swarm.NodeAvailabilityDrain {
			t.Errorf("node %s is %s", o.ID, o.Spec.Availability)
		}
	}
}
