package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

const junk = "junk"

// damage stops the first node, removes some of its files, overwrites others, and starts it again.
func (c *testCluster) damage(remove, overwrite []string) *Node {
	c.t.Helper()
	c.stop(0)
	dir := c.nodes[0].cfg.StateDir
	for _, name := range remove {
		must(c.t, os.RemoveAll(filepath.Join(dir, name)))
	}
	for _, name := range overwrite {
		must(c.t, os.WriteFile(filepath.Join(dir, name), []byte(junk), 0o600))
	}
	return c.restart(0)
}

// expectInLog checks that the log in a directory has a config. keyDir has its raft.key.
func expectInLog(t *testing.T, dir, keyDir, config string) {
	t.Helper()
	key, older, err := recovery.DiskKeys(datakeys.New(keyDir))
	must(t, err)
	s, err := raftstore.Salvage(dir, key, nil, older...)
	must(t, err)
	if s.State.Snapshot().Config(config) == nil {
		t.Errorf("%s lacks the config %s", dir, config)
	}
}

// The machine remains the same node at the same address, so it keeps its containers, and its workers find it.
func TestDamagedFilesDoNotBlockRecovery(t *testing.T) {
	t.Parallel()
	state, key := []string{statedir.StateFile}, []string{statedir.DataKeysFile}
	for _, c := range []struct {
		name              string
		remove, overwrite []string
		fromBackup        bool
	}{
		{"damaged state", nil, state, true},
		{"missing state", state, nil, true},
		{"damaged key", nil, key, true},
		{"missing key", key, nil, true},
		{"damaged state and key", nil, append(state, key...), true},
		{"missing certificates", []string{"certificates"}, nil, true},
		{"damaged state, no backup", nil, state, false},
		{"missing state, no backup", state, nil, false},
		{"missing certificates, no backup", []string{"certificates"}, nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			tc, secret := newTestCluster(t, 1, 0), backup.NewRecoveryKey()
			n := tc.nodes[0]
			id, addr, dir := n.Info().NodeID, n.current().state.AdvertiseAddr, n.cfg.StateDir
			tc.write("kept")
			data := backUp(t, n, secret)
			tc.write("later")
			keyDir := t.TempDir()
			original, err := os.ReadFile(n.keys.Path())
			must(t, err)
			must(t, os.WriteFile(filepath.Join(keyDir, statedir.DataKeysFile), original, 0o600))

			n = tc.damage(c.remove, c.overwrite)
			req := backup.RecoverRequest{FromBackup: c.fromBackup, Secret: secret.Text()}
			r, err := n.Recover(t.Context(), req, bytes.NewReader(data))
			must(t, err)
			if r.NodeID != id || r.NewNode || r.Addr != addr {
				t.Errorf("node %s at %s is recovered as %+v", id, addr, r)
			}
			expectInLog(t, filepath.Join(dir, "raft.former"), keyDir, "later")
			for _, name := range c.overwrite {
				if aside, _ := filepath.Glob(filepath.Join(dir, recovery.AsideDir, "*", name)); len(aside) != 1 {
					t.Errorf("%s is set aside as %v", name, aside)
				}
			}
			n = tc.restart(0)
			awaitSession(t, n, n)
			if !hasConfig(t, n, "kept") || hasConfig(t, n, "later") == c.fromBackup {
				t.Error("the cluster does not have the data of its source")
			}
		})
	}
}

func TestLockedManagerWithoutItsStateIsRecovered(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 0)
	c.write("kept")
	c.setUnlockKey(keyA)
	awaitSealed(t, c.nodes[0], keyA)
	n := c.damage([]string{statedir.StateFile}, nil)
	_, err := n.Recover(t.Context(), backup.RecoverRequest{}, nil)
	if errorWith(err, "--key-file") == nil {
		t.Errorf("a recovery without the unlock key: %v", err)
	}
	_, err = n.Recover(t.Context(), backup.RecoverRequest{UnlockKey: keyA.Text()}, nil)
	must(t, err)
	if !hasConfig(t, n, "kept") || !isLocked(n) {
		t.Error("the cluster has lost its data or its lock")
	}
}

// Without state.json, the machine looks as if it were part of no cluster.
func TestInitKeepsTheLogOfAManagerWithoutItsState(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 0)
	c.write("kept")
	n := c.damage([]string{statedir.StateFile}, nil)
	_, err := n.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true})
	must(t, err)
	if !hasConfig(t, n, "kept") {
		t.Fatal("--force-new-cluster has created an empty cluster")
	}

	n = c.damage([]string{statedir.StateFile}, nil)
	_, err = n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	aside := filepath.Join(n.cfg.StateDir, recovery.AsideDir, "1")
	if err := n.Leave(t.Context(), true); errorWith(err, aside) == nil { // as one does after an init by mistake
		t.Fatalf("leave does not name the secrets that would stay: %v", err)
	}
	expectInLog(t, filepath.Join(aside, statedir.RaftDir), aside, "kept")
	expectInLog(t, filepath.Join(aside, "raft.former"), aside, "kept")
	must(t, os.Rename(aside, filepath.Join(t.TempDir(), "moved")))
	must(t, n.Leave(t.Context(), true))
	if !isGone(filepath.Dir(aside)) {
		t.Error("secrets are left after leave")
	}
}

func TestSecondRecoveryKeepsTheFirstLog(t *testing.T) {
	t.Parallel()
	c, secret := newTestCluster(t, 1, 0), backup.NewRecoveryKey()
	n := c.nodes[0]
	data := backUp(t, n, secret)
	c.write("newest")
	for range 2 {
		req := backup.RecoverRequest{FromBackup: true, Secret: secret.Text(), Force: true}
		_, err := n.Recover(t.Context(), req, bytes.NewReader(data))
		must(t, err)
	}
	expectInLog(t, filepath.Join(n.cfg.StateDir, recovery.AsideDir, "1", "raft.former"), n.cfg.StateDir, "newest")
	must(t, n.Leave(t.Context(), true))
	if !isGone(filepath.Join(n.cfg.StateDir, recovery.AsideDir)) {
		t.Error("secrets are left after leave")
	}
}
