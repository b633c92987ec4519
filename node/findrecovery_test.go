package node

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// The cluster is recovered on its worker while the managers are away. One manager returns: as the only one it leads
// again, as one of two it has no quorum.
func TestReturningManagerFindsTheRecoveredCluster(t *testing.T) {
	t.Parallel()
	for name, managers := range map[string]int{"with a quorum": 1, "without a quorum": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t, managers, 0)
			first, worker, key := c.nodes[0], c.addDaemon(), backup.NewRecoveryKey()
			addr := first.current().state.AdvertiseAddr
			_, port, _ := net.SplitHostPort(addr)
			must(t, worker.Join(t.Context(), swarm.JoinRequest{
				ListenAddr:  "127.0.0.7:" + port,
				RemoteAddrs: []string{addr},
				JoinToken:   snapshot(t, first).Cluster().JoinTokens.Worker,
			}))
			c.awaitSession(worker)
			c.write("kept")
			data := backUp(t, first, key)
			c.write("later")
			wait.For(t, "first manager that has everything and a ready worker", func() bool {
				return nodeOf(t, first, worker.Info().NodeID).Status.State == swarm.NodeStateReady
			})
			for i := range managers {
				c.stop(i)
			}
			req := backup.RecoverRequest{FromBackup: true, Secret: key.Text()}
			_, err := worker.Recover(t.Context(), req, bytes.NewReader(data))
			must(t, err)
			awaitWorkerAfterRecovery(t, worker, c.restart(0))

			c.stop(managers)
			c.returnToFormerData(0, "later")
		})
	}
}

// returnToFormerData follows the steps in docs/recovery.md, and expects a config that the recovered cluster lacked.
func (c *testCluster) returnToFormerData(i int, config string) {
	t, dir := c.t, c.nodes[i].cfg.StateDir
	t.Helper()
	c.stop(i)
	for _, name := range []string{"raft", "raft.key", "certificates", "state.json"} {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
		must(t, os.Rename(filepath.Join(dir, "manager.former", name), filepath.Join(dir, name)))
	}
	n := c.restart(i)
	_, err := n.Recover(t.Context(), backup.RecoverRequest{Force: true}, nil)
	must(t, err)
	if snapshot(t, n).Config(config) == nil {
		t.Error("the config that is newer than the backup is lost")
	}
}

func TestOldManagerKeepsItsNewerLog(t *testing.T) {
	t.Parallel()
	for name, managers := range map[string]int{"rejoin": 1, "recovery on a former peer": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, key := newTestCluster(t, managers, 0), backup.NewRecoveryKey()
			data := backUp(t, c.nodes[0], key)
			c.write("later") // a majority of one or two managers includes the first
			c.stop(0)
			req := backup.RecoverRequest{FromBackup: true, Secret: key.Text(), Force: true}
			if managers == 1 {
				c.addDaemon()
				req.AdvertiseAddr, req.ListenAddr = "127.0.0.1", freePort(t)
			}
			r, err := c.nodes[1].Recover(t.Context(), req, bytes.NewReader(data))
			must(t, err)
			old := c.restart(0)
			if managers == 1 {
				wait.For(t, "old manager that leads its own cluster", func() bool { return hasConfig(t, old, "later") })
				must(t, old.Rejoin(t.Context(), r.Addr))
			}
			awaitWorkerAfterRecovery(t, c.nodes[1], old)
			c.stop(1)
			c.returnToFormerData(0, "later")
		})
	}
}

// The recovered manager was promoted just before the failure. Only the old manager's raft log has its address.
func TestRemovedManagerFindsTheManagerThatRefusedIt(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 0)
	c.stop(0)
	dir := c.nodes[0].cfg.StateDir
	state, err := statedir.Load(dir)
	must(t, err)
	state.Managers = nil
	must(t, state.Save(dir))
	must(t, os.RemoveAll(filepath.Join(dir, statedir.AgentDir)))
	recoverWithoutLeader(t, c.nodes[1], backup.RecoverRequest{Force: true})
	awaitWorkerAfterRecovery(t, c.nodes[1], c.restart(0))
}

func TestWorkingClusterIgnoresATrialOfItsBackup(t *testing.T) {
	opened := time.Unix(1e9, 0)
	const ready, down = swarm.NodeStateReady, swarm.NodeStateDown
	for _, tt := range []struct {
		name                    string
		state                   swarm.NodeState
		recovered, changed, now time.Duration // since the manager's start
		lost, want              bool
	}{
		{"return without a quorum", ready, -time.Hour, -2 * time.Hour, time.Second, true, true},
		{"return with a quorum", down, -time.Hour, 5 * time.Second, time.Minute, false, true},
		{"manager that was cut off", ready, time.Hour, 0, 2 * time.Hour, true, true},
		{"cluster that worked on, then lost its quorum", ready, time.Hour, 2 * time.Hour, 3 * time.Hour, true, false},
		{"cluster that worked on, then restarted", ready, -2 * time.Hour, -time.Hour, time.Second, true, false},
		{"trial", down, time.Hour, time.Hour, time.Hour, false, false},
		{"trial soon after a start", down, time.Second, 5 * time.Second, time.Minute, false, false},
		{"restart during a trial", down, -time.Hour, -time.Hour, time.Second, true, false},
		{"lost quorum during a trial", down, time.Hour, time.Hour, 2 * time.Hour, true, false},
	} {
		n, state := &cluster.Node{}, cluster.NewState()
		n.ID, n.Status = "worker", swarm.NodeStatus{State: tt.state, Addr: "192.0.2.3"}
		txn := &cluster.Txn{Time: opened.Add(tt.changed), Changes: []cluster.Change{cluster.CreateOf(n)}}
		_, err := state.Apply(txn, 1)
		must(t, err)
		s := recoverySearch{snap: state.Snapshot(), opened: opened, lost: tt.lost}
		asked := s.candidates("2377", opened.Add(tt.now))["worker"] == "192.0.2.3:2377"
		if got := asked && s.follows(cluster.NextEpoch(0, opened.Add(tt.recovered), 0)); got != tt.want {
			t.Errorf("%s: follows %t, want %t", tt.name, got, tt.want)
		}
	}
}
