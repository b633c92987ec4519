package node

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

func TestOnlyAStaleSocketIsReplaced(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T, path string)
		err     string // "" if the socket can be served
	}{
		{"no file", func(*testing.T, string) {}, ""},
		{"a socket that a crashed daemon has left", func(t *testing.T, path string) {
			l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
			must(t, err)
			l.SetUnlinkOnClose(false)
			must(t, l.Close())
		}, ""},
		{"a socket that is served", func(t *testing.T, path string) {
			l, err := net.Listen("unix", path)
			must(t, err)
			t.Cleanup(func() { l.Close() })
		}, "another daemon serves it"},
		{"a file", func(t *testing.T, path string) { must(t, os.WriteFile(path, []byte("x"), 0o600)) }, "not a socket"},
		{"a directory that the engine made", func(t *testing.T, path string) { must(t, os.Mkdir(path, 0o755)) }, ""},
		{"a directory with content", func(t *testing.T, path string) {
			must(t, os.MkdirAll(filepath.Join(path, "data"), 0o700))
		}, "not a socket"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "m.sock")
			c.prepare(t, path)
			l, err := listenSocket(path, "")
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("error %v, want %q", err, c.err)
			}
			info, statErr := os.Stat(path)
			must(t, statErr)
			if err == nil {
				defer l.Close()
				if info.Mode().Perm() != 0o660 {
					t.Errorf("mode %v, want 0660", info.Mode().Perm())
				}
			}
		})
	}
}

func TestSecondDaemonWithTheSameStateIsRefused(t *testing.T) {
	t.Parallel()
	first := newNode(t)
	run(t, first)
	cfg := first.cfg
	cfg.Socket = filepath.Join(t.TempDir(), "other.sock")
	second, err := New(cfg)
	must(t, err)
	if err := second.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "another daemon uses") {
		t.Errorf("a second daemon on the same state ended with %v", err)
	}
}

func TestDeleteStateDeletesEverythingAndStateFirst(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	dir := n.cfg.StateDir
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	_, err = identity.Bootstrap(ca, n.credentials, identity.Identity{NodeID: "n1", ClusterID: "c1",
		Role: identity.Manager}, 0)
	must(t, err)
	must(t, new(statedir.State).Save(dir))
	for _, name := range []string{statedir.RaftDir, statedir.AgentDir} {
		must(t, os.MkdirAll(filepath.Join(dir, name, "sub"), 0o700))
	}
	must(t, os.WriteFile(filepath.Join(dir, statedir.DataKeysFile), nil, 0o600))
	must(t, n.deleteState())
	left, err := os.ReadDir(dir)
	must(t, err)
	if len(left) != 0 {
		t.Errorf("left: %v", left)
	}
	must(t, n.deleteState()) // again, like after a crash

	// If something cannot be deleted, the machine is part of no cluster, and not a broken member of one.
	must(t, new(statedir.State).Save(dir))
	must(t, os.WriteFile(filepath.Join(dir, "certificates"), nil, 0o600))
	must(t, os.Mkdir(filepath.Join(dir, "certificates.removed"), 0o700))
	_ = n.deleteState()
	if st, err := statedir.Load(dir); st != nil || err != nil {
		t.Errorf("after an incomplete deletion: %+v, %v", st, err)
	}
}

func TestFailedDeletionNamesAllThatIsLeft(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	for _, name := range []string{statedir.StateFile, statedir.RaftDir} {
		must(t, os.MkdirAll(filepath.Join(n.cfg.StateDir, name, "sub"), 0o700))
	}
	err := n.discardMembership()
	for _, want := range []string{"from it: state.json, ", ", raft"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestNodeThatCannotStartShowsWhyAndCanLeave(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T, n *Node)
		err     string
	}{
		{"damaged state", func(t *testing.T, n *Node) {
			must(t, os.WriteFile(filepath.Join(n.cfg.StateDir, statedir.StateFile), []byte("{"), 0o600))
		}, "is damaged"},
		{"no certificate", func(t *testing.T, n *Node) { must(t, new(statedir.State).Save(n.cfg.StateDir)) },
			identity.ErrNotJoined.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			c.prepare(t, n)
			stop := run(t, n)
			wait.For(t, "error", func() bool { return n.Info().LocalNodeState == swarm.LocalNodeStateError })
			if info := n.Info(); !strings.Contains(info.Error, c.err) {
				t.Errorf("info says %q, want %q", info.Error, c.err)
			}
			if _, err := n.Control(); err == nil {
				t.Error("a failed node gives access to the cluster")
			}
			if _, err := n.Init(t.Context(), swarm.InitRequest{}); err == nil || err.Error() != apierror.AlreadyInSwarm {
				t.Errorf("init of a failed node: %v", err)
			}
			must(t, os.Mkdir(filepath.Join(n.cfg.StateDir, statedir.RaftDir), 0o700))
			if err := n.Leave(t.Context(), false); err == nil || !strings.Contains(err.Error(), "would erase") {
				t.Errorf("leave of a failed manager without force: %v", err)
			}
			must(t, n.Leave(t.Context(), true))
			if got := n.Info(); got.LocalNodeState != swarm.LocalNodeStateInactive || got.Error != "" {
				t.Errorf("after leave: %+v", got)
			}
			must(t, stop())
		})
	}
}

// A manager is a manager without its engine, too.
func TestManagerSurvivesARestart(t *testing.T) {
	t.Parallel()
	n := newNode(t, withoutEngine)
	stop := run(t, n)
	addr := freePort(t)
	if err := n.Leave(t.Context(), false); err == nil || err.Error() != apierror.NotInSwarm {
		t.Errorf("leave before init: %v", err)
	}
	id, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: addr})
	must(t, err)
	if _, err := n.Init(t.Context(), swarm.InitRequest{}); err == nil || err.Error() != apierror.AlreadyInSwarm {
		t.Errorf("a second init: %v", err)
	}
	snap := snapshot(t, n)
	if own := snap.Node(id); own == nil || own.RaftID == 0 || own.ManagerAddr != addr || snap.Cluster() == nil {
		t.Fatalf("the store has node %+v", own)
	}
	if own := snap.Node(id); own.Status.State == swarm.NodeStateUnknown || own.Description.Hostname == "" {
		t.Errorf("init has answered before its node was described: %+v", own)
	}
	must(t, stop())

	n, stop = restarted(t, n)
	wait.For(t, "leader", func() bool { return isLeader(n) })
	if info := n.Info(); info.NodeID != id || !info.ControlAvailable || info.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("after a restart: %+v, want node %s", info, id)
	}
	err = n.Leave(t.Context(), false)
	if err == nil || !strings.Contains(err.Error(), "last manager erases all current state") {
		t.Errorf("the last manager left without force: %v", err)
	}
	must(t, stop())
	if st, err := statedir.Load(n.cfg.StateDir); st == nil || err != nil {
		t.Errorf("stopping the daemon deleted the state: %v, %v", st, err)
	}
}

// A restarted manager answers "not ready" from its first response on, never "use docker swarm init".
func TestRestartedManagerIsNotReadyAtFirst(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	must(t, stop())
	again, err := New(n.cfg)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- again.Run(ctx) }()
	for t.Context().Err() == nil { // without a pause, to get the first response
		if conn, err := net.Dial("unix", n.cfg.Socket); err == nil {
			conn.Close()
			break
		}
	}
	for {
		_, err := again.Control()
		if err == nil {
			break
		}
		if err.Error() != apierror.NotReady {
			t.Fatal(err)
		}
	}
	cancel()
	must(t, <-ended)
}

func TestMachineThatBecomesAManagerIsNotReady(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	run(t, n)
	for _, c := range []struct {
		soon bool
		want string
	}{{false, apierror.NeverInSwarm}, {true, apierror.NotReady}, {false, apierror.NeverInSwarm}} {
		n.setBecomingManager(c.soon)
		if _, err := n.Control(); err == nil || err.Error() != c.want {
			t.Errorf("becomes a manager: %v: %v", c.soon, err)
		}
	}
}

func TestFailedInitLeavesNothing(t *testing.T) {
	t.Parallel()
	addr := freePort(t)
	taken, err := net.Listen("tcp", addr)
	must(t, err)
	defer taken.Close()
	n := newNode(t)
	run(t, n)
	for range 2 { // the second attempt must fail for the same reason, not because of the first one's remains
		_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: addr})
		if err == nil || !strings.HasSuffix(err.Error(), "may use the port: choose another one with --listen-addr") {
			t.Fatalf("init on a port that is taken: %v", err)
		}
	}
	if got := n.Info(); got.LocalNodeState != swarm.LocalNodeStateInactive {
		t.Errorf("after the failure: %+v", got)
	}
	left, err := os.ReadDir(n.cfg.StateDir)
	must(t, err)
	if len(left) != 1 || left[0].Name() != statedir.LockFile {
		t.Errorf("left on disk: %v", left)
	}
	taken.Close()
	_, err = n.Init(t.Context(), swarm.InitRequest{ListenAddr: addr})
	must(t, err)
}

func TestStoppedDaemonStartsNothing(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	if err := n.start(&statedir.State{}, nil, nil); err == nil {
		t.Error("started before Run")
	}
	must(t, run(t, n)())
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	if err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("init after the end: %v", err)
	}
}
