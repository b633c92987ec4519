package recovery

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMachine returns a machine with a state directory, which a daemon has just opened.
func newMachine(t *testing.T, dir string) *Machine {
	t.Helper()
	keys := datakeys.New(dir)
	credentials, err := identity.NewStore(identity.StoreConfig{Dir: dir, Sealer: keys, AllowExpired: true})
	must(t, err)
	return &Machine{
		StateDir:    dir,
		Credentials: credentials,
		Keys:        keys,
		IDs:         cluster.RandomIDs(rand.Reader),
		Now:         time.Now,
		Logger:      slog.New(slog.DiscardHandler),
		NewState: func(string, string, string, hostaddr.Finder) (*statedir.State, error) {
			return &statedir.State{ListenAddr: "127.0.0.1:2377", AdvertiseAddr: "127.0.0.1:2377", DataAddr: "127.0.0.1"}, nil
		},
	}
}

// data returns the data of a cluster with a config named "kept".
func data(t *testing.T, ca *identity.CA) *raftstore.Salvaged {
	t.Helper()
	keyPEM, err := ca.KeyPEM()
	must(t, err)
	c, kept := &cluster.Cluster{RootCA: ca.Root().PEM(), RootCAKey: keyPEM}, &cluster.Config{}
	c.ID, kept.ID, kept.Spec.Name = "c1", "kept", "kept"
	s := &raftstore.Salvaged{State: cluster.NewState(), Index: 2, Term: 1}
	txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.CreateOf(c), cluster.CreateOf(kept)}}
	_, err = s.State.Apply(txn, 2)
	must(t, err)
	return s
}

// A crash at any step of the recovery leaves the old cluster or the new one, complete. The next start decides which.
func TestCrashDuringRecovery(t *testing.T) {
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	m := newMachine(t, t.TempDir())
	_, err = identity.Bootstrap(ca, m.Credentials, identity.Identity{NodeID: "n1", ClusterID: "c1",
		Role: identity.Manager}, 0)
	must(t, err)
	key, _, err := m.Keys.Keys()
	must(t, err)
	self := protocol.Member{RaftID: 7, NodeID: "n1", Addr: "127.0.0.1:2377"}
	must(t, raftstore.CreateGroup(filepath.Join(m.StateDir, statedir.RaftDir), key, "c1", self, data(t, ca), nil))
	must(t, (&statedir.State{ListenAddr: self.Addr, AdvertiseAddr: self.Addr, RaftID: 7}).Save(m.StateDir))

	plan, err := m.Plan(t.Context(), backup.RecoverRequest{}, &Source{Backup: &backup.Manifest{}, Salvaged: data(t, ca)})
	must(t, err)
	dir, err := createNewDir(m.StateDir)
	must(t, err)
	must(t, m.writeFiles(plan, dir))

	const beforeCommit = -1
	for step := beforeCommit; step <= 2*len(replacedNames); step++ {
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			t.Parallel()
			crashed := filepath.Join(t.TempDir(), "state")
			// The log's segments are large and mostly empty.
			if out, err := exec.Command("cp", "-r", "--sparse=always", m.StateDir, crashed).CombinedOutput(); err != nil {
				t.Fatalf("copy: %v: %s", err, out)
			}
			if step != beforeCommit {
				must(t, commit(crashed))
				for _, name := range replacedNames[:step/2] {
					must(t, replace(crashed, name))
				}
				// In odd steps the crash comes after the old file has gone and before the new one is there.
				if step%2 == 1 && statedir.Exists(filepath.Join(crashed, readyDir, replacedNames[step/2])) {
					must(t, keepAsFormer(filepath.Join(crashed, replacedNames[step/2])))
				}
			}
			for range 2 { // the second time there is nothing left to do
				must(t, Finish(crashed))
				checkCluster(t, crashed, step != beforeCommit)
			}
		})
	}
}

// checkCluster checks that a state directory holds a complete cluster: the recovered one, or that of raft id 7.
func checkCluster(t *testing.T, dir string, recovered bool) {
	t.Helper()
	m := newMachine(t, dir)
	state, err := statedir.Load(dir)
	must(t, err)
	key, older, err := DiskKeys(m.Keys)
	must(t, err)
	_, err = m.Credentials.Load()
	must(t, err)
	s, err := raftstore.Salvage(filepath.Join(dir, statedir.RaftDir), key, nil, older...)
	must(t, err)
	snap := s.State.Snapshot()
	if state.RaftID != s.RaftID || state.Epoch != snap.Cluster().Epoch || snap.Config("kept") == nil {
		t.Errorf("state %+v does not fit the log of member %x", state, s.RaftID)
	}
	if isRecovered := state.Epoch != 0 && s.RaftID != 7; isRecovered != recovered {
		t.Errorf("recovered: %v, want %v", isRecovered, recovered)
	}
	for _, name := range []string{readyDir, newDir} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			t.Errorf("%s is left", name)
		}
	}
}
