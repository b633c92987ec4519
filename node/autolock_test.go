package node

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

var (
	keyA = identity.UnlockKey(bytes.Repeat([]byte{'a'}, 32))
	keyB = identity.UnlockKey(bytes.Repeat([]byte{'b'}, 32))
)

const invalidKey = "swarm could not be unlocked: invalid key provided"

// setUnlockKey changes the cluster's unlock key. nil turns autolock off.
func (c *testCluster) setUnlockKey(key identity.UnlockKey) {
	c.t.Helper()
	c.update(func(snap *cluster.Snapshot) []cluster.Change {
		next := *snap.Cluster()
		next.UnlockKeys, next.Spec.EncryptionConfig.AutoLockManagers = key, key != nil
		return []cluster.Change{cluster.UpdateOf(&next)}
	})
}

// awaitSealed waits until a node's data keys are sealed with an unlock key, and the former ones are deleted.
func awaitSealed(t *testing.T, n *Node, key identity.UnlockKey) {
	t.Helper()
	wait.For(t, "data keys that are sealed as the cluster requires", func() bool {
		keys := datakeys.New(n.cfg.StateDir)
		if keys.Load(key) != nil {
			return false
		}
		_, older, err := keys.Keys()
		return err == nil && len(older) == 0 && isLocked(n) == (key != nil)
	})
}

// isLocked reports whether a node's data keys need an unlock key.
func isLocked(n *Node) bool {
	return errors.Is(datakeys.New(n.cfg.StateDir).Load(nil), datakeys.ErrLocked)
}

func awaitState(t *testing.T, n *Node, want swarm.LocalNodeState) {
	t.Helper()
	wait.For(t, "node that is "+string(want), func() bool { return n.Info().LocalNodeState == want })
}

func refused(t *testing.T, what string, err error, status int, text string) {
	t.Helper()
	var r *apierror.Error
	if !errors.As(err, &r) || r.Status != status || r.Message != text {
		t.Errorf("%s: %v, want %d %s", what, err, status, text)
	}
}

// TestAutolock follows a manager: locked from the start, restarted, unlocked, with another key, and without autolock.
func TestAutolock(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	refused(t, "unlock without a cluster", n.Unlock(t.Context(), keyA.Text()),
		http.StatusServiceUnavailable, apierror.NeverInSwarm)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t), AutoLockManagers: true})
	must(t, err)
	refused(t, "unlock of an open manager", n.Unlock(t.Context(), keyA.Text()),
		http.StatusConflict, "swarm is not locked")
	key := identity.UnlockKey(snapshot(t, n).Cluster().UnlockKeys)
	if len(key) != 32 || !snapshot(t, n).Cluster().Spec.EncryptionConfig.AutoLockManagers {
		t.Fatalf("the cluster has an unlock key of %d bytes", len(key))
	}
	awaitSealed(t, n, key)
	nodeID := n.Info().NodeID
	must(t, stop())

	n, stop = restarted(t, n)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	checkLocked(t, n)
	must(t, n.Unlock(t.Context(), " "+key.Text()+"\n"))
	wait.For(t, "leader", func() bool { return isLeader(n) })
	if info := n.Info(); info.NodeID != nodeID || info.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("after unlocking: %+v", info)
	}

	certificate := func() string {
		raw, err := os.ReadFile(filepath.Join(n.cfg.StateDir, "certificates", "swarm-node.crt"))
		must(t, err)
		return string(raw)
	}
	before := certificate()
	clusterOf(t, n).setUnlockKey(keyB)
	awaitSealed(t, n, keyB)
	wait.For(t, "new certificate", func() bool { return certificate() != before })
	must(t, stop())
	n, stop = restarted(t, n)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	refused(t, "unlock with the former key", n.Unlock(t.Context(), key.Text()), http.StatusUnauthorized, invalidKey)
	must(t, n.Unlock(t.Context(), keyB.Text()))
	wait.For(t, "leader", func() bool { return isLeader(n) })
	clusterOf(t, n).setUnlockKey(nil)
	awaitSealed(t, n, nil)
	must(t, stop())
	n, _ = restarted(t, n)
	wait.For(t, "leader without autolock", func() bool { return isLeader(n) })
}

// checkLocked checks what a locked manager shows and refuses.
func checkLocked(t *testing.T, n *Node) {
	t.Helper()
	info := n.Info()
	if info.ControlAvailable || info.NodeID != "" || info.Error != apierror.IsLocked || info.NodeAddr != "127.0.0.1" {
		t.Errorf("info of a locked manager: %+v", info)
	}
	const unavailable = http.StatusServiceUnavailable
	_, err := n.Control()
	refused(t, "control", err, unavailable, apierror.IsLocked)
	_, err = n.Init(t.Context(), swarm.InitRequest{})
	refused(t, "init", err, unavailable, apierror.AlreadyInSwarm)
	refused(t, "join", n.Join(t.Context(), swarm.JoinRequest{}), unavailable, apierror.AlreadyInSwarm)
	refused(t, "rejoin", n.Rejoin(t.Context(), "127.0.0.1"), unavailable, apierror.IsLocked)
	refused(t, "leave", n.Leave(t.Context(), false), unavailable,
		"Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.")
	before := ownFiles(t, n.cfg.StateDir)
	refused(t, "no key", n.Unlock(t.Context(), "SWMKEY-1-?"), http.StatusBadRequest, "invalid key string")
	refused(t, "an empty key", n.Unlock(t.Context(), "SWMKEY-1-"), http.StatusUnauthorized, invalidKey)
	refused(t, "a wrong key", n.Unlock(t.Context(), keyA.Text()), http.StatusUnauthorized, invalidKey)
	if n.Info().LocalNodeState != swarm.LocalNodeStateLocked || ownFiles(t, n.cfg.StateDir) != before {
		t.Error("a wrong key changed something")
	}
}

// ownFiles returns the names and contents of the node's own files.
func ownFiles(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	for _, name := range []string{
		statedir.DataKeysFile, statedir.StateFile, "certificates/swarm-node.key", "certificates/swarm-node.crt",
	} {
		raw, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		b.WriteString(name)
		b.Write(raw)
	}
	return b.String()
}

func TestLockedManagerCanLeave(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t), AutoLockManagers: true})
	must(t, err)
	must(t, stop())
	n, _ = restarted(t, n)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	must(t, n.Leave(t.Context(), true))
	if n.Info().LocalNodeState != swarm.LocalNodeStateInactive {
		t.Errorf("after leaving: %+v", n.Info())
	}
	if !isGone(n.keys.Path()) {
		t.Error("the data keys are still there")
	}
}

// A crash may interrupt the change to another unlock key after each of its steps. The manager is complete with the
// new key.
func TestCrashWhileTheUnlockKeyChanges(t *testing.T) {
	for steps, after := range []string{"the file", "the log", "the key of the certificate"} {
		t.Run(after, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			stop := run(t, n)
			nodeID, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
			must(t, err)
			must(t, stop())

			keys := datakeys.New(n.cfg.StateDir)
			must(t, keys.Load(nil))
			_, err = keys.Follow(keyA, 1<<40)
			must(t, err)
			if steps >= 1 {
				rekeyLog(t, n, keys, nodeID)
			}
			if steps >= 2 {
				creds, err := identity.NewStore(identity.StoreConfig{Dir: n.cfg.StateDir, Sealer: keys})
				must(t, err)
				_, err = creds.Load()
				must(t, err)
				must(t, creds.Reseal())
			}

			n, _ = restarted(t, n)
			awaitState(t, n, swarm.LocalNodeStateLocked)
			must(t, n.Unlock(t.Context(), keyA.Text()))
			wait.For(t, "leader", func() bool { return isLeader(n) })
			awaitSealed(t, n, keyA)
			if nodeOf(t, n, nodeID).ID == "" {
				t.Error("the cluster is gone")
			}
		})
	}
}

// rekeyLog encrypts a stopped manager's log with its newest data key.
func rekeyLog(t *testing.T, n *Node, keys *datakeys.Store, nodeID string) {
	t.Helper()
	key, older, err := keys.Keys()
	must(t, err)
	store, err := raftstore.Open(raftstore.Config{
		Dir:       filepath.Join(n.cfg.StateDir, statedir.RaftDir),
		NodeID:    nodeID,
		Addr:      "192.0.2.1:2377",
		Transport: transporttest.Alone(),
		Key:       key,
		OlderKeys: older,
	})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	must(t, store.Rekey(t.Context(), key))
	cancel()
	must(t, <-done)
}

// After a promotion or a recovery, the key of a manager's certificate may be on disk unsealed.
func TestUnsealedCertificateKeyIsSealed(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	must(t, stop())
	sealed, err := os.ReadFile(certificateKey(n))
	must(t, err)
	plain, err := n.keys.Open(sealed)
	must(t, err)
	must(t, os.WriteFile(certificateKey(n), plain, 0o600))
	n, _ = restarted(t, n)
	wait.For(t, "sealed key", func() bool { return hasSealedCertificateKey(n) })
}

func certificateKey(n *Node) string {
	return filepath.Join(n.cfg.StateDir, "certificates", "swarm-node.key")
}

func hasSealedCertificateKey(n *Node) bool {
	raw, err := os.ReadFile(certificateKey(n))
	return err == nil && strings.Contains(string(raw), "MINISWARM SEALED KEY")
}

// A demoted manager may still have data keys on disk. They do not lock the worker.
func TestWorkerIsNeverLocked(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	_, err = identity.Bootstrap(ca, n.credentials, identity.Identity{NodeID: "n1", ClusterID: "c1",
		Role: identity.Worker}, 0)
	must(t, err)
	must(t, (&statedir.State{ListenAddr: freePort(t), AdvertiseAddr: freePort(t)}).Save(n.cfg.StateDir))
	keys := datakeys.New(n.cfg.StateDir)
	keys.LockFirst(keyA)
	_, _, err = keys.Keys()
	must(t, err)
	run(t, n)
	awaitState(t, n, swarm.LocalNodeStateActive)
	if !isGone(keys.Path()) {
		t.Error("the data keys are still there")
	}
}

// The unlock key reaches every manager: those that run, one that joins, and one that was off while the key changed.
// That one opens with the key that it knew, and then changes to the new one.
func TestUnlockKeyReachesEveryManager(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 0)
	first := c.nodes[0]
	c.setUnlockKey(keyA)
	third := c.join(identity.Manager)
	if !isLocked(third) {
		t.Error("the data keys of a manager that has joined open without the unlock key")
	}
	for _, n := range c.nodes {
		awaitSealed(t, n, keyA)
	}
	c.awaitVoters(3)
	c.stop(1)
	c.setUnlockKey(keyB)
	awaitSealed(t, first, keyB)
	awaitSealed(t, third, keyB)
	second := c.restart(1)
	awaitState(t, second, swarm.LocalNodeStateLocked)
	refused(t, "the new key before the manager knows it",
		second.Unlock(t.Context(), keyB.Text()), http.StatusUnauthorized, invalidKey)
	responses := watchControl(second)
	must(t, second.Unlock(t.Context(), keyA.Text()))
	awaitSealed(t, second, keyB)
	for text := range responses() {
		if text != apierror.IsLocked && text != apierror.NotReady {
			t.Errorf("while a manager is unlocked it says %q", text)
		}
	}
}

// watchControl collects the errors of Control until stop is called.
func watchControl(n *Node) (stop func() map[string]bool) {
	ended, collected := make(chan struct{}), make(chan map[string]bool)
	go func() {
		texts := map[string]bool{}
		for {
			if _, err := n.Control(); err != nil {
				texts[err.Error()] = true
			}
			select {
			case <-ended:
				collected <- texts
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	return func() map[string]bool { close(ended); return <-collected }
}

// In a cluster with autolock, a promoted node is locked from the start. As a worker it has nothing to lock.
func TestAutolockFollowsTheRole(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	c.setUnlockKey(keyA)
	awaitSealed(t, c.nodes[0], keyA)
	c.changeRole(c.nodes[1], identity.Manager)
	if !isLocked(c.nodes[1]) {
		t.Error("the data keys of a promoted node open without the unlock key")
	}
	c.awaitVoters(2)
	awaitSealed(t, c.nodes[1], keyA)
	wait.For(t, "sealed key of the manager's certificate", func() bool { return hasSealedCertificateKey(c.nodes[1]) })
	n := c.restart(1)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	must(t, n.Unlock(t.Context(), keyA.Text()))
	c.awaitRole(n, identity.Manager)
	c.awaitVoters(2)
	c.changeRole(n, identity.Worker)
	wait.For(t, "worker without a manager's keys", func() bool {
		return isGone(n.keys.Path()) && !hasSealedCertificateKey(n)
	})
	n = c.restart(1)
	awaitState(t, n, swarm.LocalNodeStateActive)
	c.awaitRole(n, identity.Worker)
}

// The data keys of a manager are damaged, so that nothing of it runs. Leaving still removes everything from the
// machine.
func TestNodeWithDamagedKeysLeavesNothing(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	secrets := filepath.Join(n.cfg.RunDir, n.Info().NodeID)
	must(t, stop())
	must(t, os.MkdirAll(filepath.Join(secrets, "task"), 0o700))
	must(t, os.WriteFile(n.keys.Path(), []byte("{"), 0o600))
	n, _ = restarted(t, n)
	wait.For(t, "error", func() bool { return strings.Contains(n.Info().Error, "is damaged") })
	must(t, n.Leave(t.Context(), true))
	if !isGone(secrets) {
		t.Error("secrets are left")
	}
}

// A store that stops, as on a full disk, must not look like a problem with the unlock key.
func TestStoppedStoreIsNoErrorOfTheUnlockKey(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	lm := n.manager()
	must(t, stop())
	must(t, lm.followUnlockKey(t.Context()))
}
