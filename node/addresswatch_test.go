package node

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// loopback returns the name of the loopback interface.
func loopback() string { return hostaddr.InterfaceWith(netip.MustParseAddr("127.0.0.1")) }

// awaitAddr waits until the leader and the worker, which is the last node, know a manager's address.
func (c *testCluster) awaitAddr(id, addr string) {
	c.t.Helper()
	worker := c.nodes[len(c.nodes)-1]
	wait.For(c.t, "manager at its new address", func() bool {
		leader := c.leader()
		n, lm := nodeOf(c.t, leader, id), leader.manager()
		return n.ManagerAddr == addr && n.Status.State == swarm.NodeStateReady && lm != nil &&
			lm.manager.Reachability(id) == swarm.ReachabilityReachable &&
			slices.Contains(worker.Info().RemoteManagers, swarm.Peer{NodeID: id, Addr: addr})
	})
}

// Managers restart with other addresses: one after the other, two at a time, and then all. Only in the last case
// nobody can find the others, and the daemons are started with an address.
func TestManagersMoveToOtherAddresses(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	moveLeader := func() {
		i := slices.Index(c.nodes, c.leader())
		id, addr := c.nodes[i].Info().NodeID, freePort(t)
		c.restart(i, func(cfg *Config) { cfg.ListenAddr = addr })
		c.awaitAddr(id, addr)
	}
	moveLeader()
	staying := []int{0} // how many managers keep their addresses
	if testAll() {
		moveLeader()
		staying = []int{1, 0}
	}
	for _, stay := range staying {
		want := []string{freePort(t), freePort(t), freePort(t)}
		var ids []string
		for i := range want {
			ids = append(ids, c.nodes[i].Info().NodeID)
			c.stop(i)
		}
		for i := range want {
			n := c.restart(i, func(cfg *Config) {
				if i >= stay {
					cfg.ListenAddr = want[i]
				}
				if i > 0 && stay == 0 {
					cfg.ManagerAddrs = want[:1]
				}
			})
			wait.For(t, "manager that has started", func() bool { return n.current() != nil })
			want[i] = n.current().state.AdvertiseAddr
		}
		if stay == 0 {
			c.restart(3, func(cfg *Config) { cfg.ManagerAddrs = want[:1] })
		}
		for i, id := range ids {
			c.awaitAddr(id, want[i])
		}
	}
	c.awaitVoters(3)
}

// A router forwards the advertised address to the machine, but not for the machine itself. The machine's agent still
// has a session with its own manager.
func TestAdvertisedAddressOfARouter(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	run(t, n)
	id, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t), AdvertiseAddr: "192.0.2.1"})
	must(t, err)
	wait.For(t, "ready node", func() bool { return nodeOf(t, n, id).Status.State == swarm.NodeStateReady })
	if st := nodeOf(t, n, id).Status; st.Addr != "192.0.2.1" {
		t.Errorf("the node's status: %+v", st)
	}
	findings := n.checkup(t.Context()).Findings
	if !has(findings, "address", problems.Warning, "does not have the address that it advertises, 192.0.2.1") {
		t.Errorf("%+v", findings)
	}
}

// The machine's address changes while the daemon runs, for example through DHCP.
func TestNodeFollowsANewAddress(t *testing.T) {
	t.Parallel()
	first := newNode(t)
	run(t, first)
	// No interface has 127.0.0.5, but the kernel accepts connections to it: like an address that has just been lost.
	_, port, err := net.SplitHostPort(freePort(t))
	must(t, err)
	id, err := first.Init(t.Context(), swarm.InitRequest{ListenAddr: "127.0.0.5:" + port})
	must(t, err)
	worker := newNode(t)
	run(t, worker)
	must(t, worker.Join(t.Context(), swarm.JoinRequest{
		ListenAddr:  freePort(t),
		RemoteAddrs: []string{"127.0.0.5:" + port},
		JoinToken:   snapshot(t, first).Cluster().JoinTokens.Worker,
	}))
	before := first.current()
	first.changing.Lock() // the node must not restart from its disk before the change is there
	err = before.updateState(func(s *statedir.State) { s.Interface = loopback() })
	first.changing.Unlock()
	must(t, err)
	now := "127.0.0.1:" + port
	wait.For(t, "manager at its new address", func() bool {
		m := first.current()
		return m != nil && m != before && m.state.AdvertiseAddr == now && m.state.ListenAddr == now &&
			m.state.DataAddr == "127.0.0.1"
	})
	// There is no other manager that could tell the worker the new address.
	wait.For(t, "worker that rejoins", func() bool { return worker.Rejoin(t.Context(), now) == nil })
	wait.For(t, "cluster that knows the new address", func() bool {
		n := nodeOf(t, first, id)
		return n.ManagerAddr == now && n.Status.Addr == "127.0.0.1" &&
			slices.Contains(worker.Info().RemoteManagers, swarm.Peer{NodeID: id, Addr: now})
	})
}

// The machine gets the advertised address only while the daemon runs. From then on the node follows its interface.
func TestNodeFollowsAnAddressThatAppears(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	run(t, n)
	_, port, err := net.SplitHostPort(freePort(t))
	must(t, err)
	_, err = n.Init(t.Context(), swarm.InitRequest{ListenAddr: "127.0.0.1:" + port})
	must(t, err)
	before := n.current()
	must(t, before.updateState(func(s *statedir.State) { s.Interface = "" })) // as if 127.0.0.1 had been missing
	wait.For(t, "known interface", func() bool {
		st, err := statedir.Load(n.cfg.StateDir)
		return err == nil && st.Interface == loopback()
	})
	if n.current() != before {
		t.Error("the node restarted though no address was lost")
	}
	must(t, before.updateState(func(s *statedir.State) { s.Interface, s.ListenAddr = "", "192.0.2.1:"+port }))
	wait.For(t, "manager that listens on the advertised address", func() bool {
		m := n.current()
		return m != nil && m != before && m.state.ListenAddr == "127.0.0.1:"+port
	})
}

func TestAttachDuringARestartOfTheMembership(t *testing.T) {
	for local, want := range map[swarm.LocalNodeState]string{
		swarm.LocalNodeStateActive:   "try again in a moment",
		swarm.LocalNodeStateInactive: apierror.NeverInSwarm,
	} {
		n := &Node{local: local}
		_, err := n.Attach(t.Context(), protocol.AttachRequest{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", local, err, want)
		}
	}
}
