package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

func TestMain(m *testing.M) {
	wal.SegmentSizeBytes = 256 << 10 // so that tests fill several
	if os.Getenv(childEnv) != "" {
		childMain()
	}
	os.Exit(m.Run())
}

var (
	testKey  = []byte("0123456789abcdef0123456789abcdef")
	otherKey = bytes.Repeat([]byte{'k'}, KeySize)
)

// group is a group of members in this process. Tests use it in a bubble of testing/synctest, on virtual time.
type group struct {
	t       testing.TB
	net     *transporttest.Network // nil if members use HTTP
	http    *tlsNetwork            // nil if they do not
	members []*member
	tune    func(*Config)
}

type member struct {
	*Store
	g      *group
	dir    string
	cfg    Config
	server *http.Server // nil without HTTP
	cancel context.CancelCauseFunc
	ended  chan error
}

// newGroup returns a group without members. tune, if not nil, changes the configuration of each member.
func newGroup(t testing.TB, seed uint64, tune func(*Config)) *group {
	g := &group{t: t, net: transporttest.NewNetwork(seed), tune: tune}
	t.Cleanup(g.end)
	return g
}

// newHTTPGroup returns a group whose members use HTTP and TLS as in production, over connections in memory.
func newHTTPGroup(t testing.TB, tune func(*Config)) *group {
	g := newGroup(t, 0, tune)
	g.http = newTLSNetwork(t)
	return g
}

func (g *group) config(node, dir string) Config {
	cfg := Config{Dir: dir, NodeID: node, Addr: node + ":2377", Transport: g.transport(node), Key: testKey}
	if g.http != nil && g.http.sockets {
		cfg.Addr = freeAddr(g.t)
	}
	if testing.Verbose() && os.Getenv("RAFTSTORE_LOG") != "" {
		handler := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})
		cfg.Logger = slog.New(handler).With("node", node)
	}
	if g.tune != nil {
		g.tune(&cfg)
	}
	return cfg
}

func (g *group) transport(node string) Transport {
	if g.http != nil {
		return g.http.transport(node)
	}
	return g.net.Transport()
}

// grow makes a group of n voters.
func (g *group) grow(n int) {
	g.t.Helper()
	cfg := g.config("n1", storetest.Dir(g.t))
	cfg.Bootstrap = true
	g.start(cfg)
	g.leader()
	for len(g.members) < n {
		g.join(fmt.Sprint("n", len(g.members)+1))
	}
	g.settle()
}

// join adds a member and waits until it is a voter.
func (g *group) join(node string) *member {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	cfg := g.config(node, storetest.Dir(g.t))
	leader := g.leader()
	m, err := leader.AddMember(ctx, protocol.Member{NodeID: node, Addr: cfg.Addr})
	if err != nil {
		g.t.Fatal(err)
	}
	cfg.RaftID, cfg.Peers = m.RaftID, leader.Status().Members
	n := g.start(cfg)
	g.wait("a new voter", func() bool {
		self, ok := n.view.membership().member(m.RaftID)
		return ok && !self.Learner
	})
	return n
}

func (g *group) start(cfg Config) *member {
	g.t.Helper()
	m := &member{g: g, dir: cfg.Dir, cfg: cfg, ended: make(chan error, 1)}
	cfg.Hooks.Crashed = func() {
		m.dir = storetest.Dir(g.t)
		if err := os.CopyFS(m.dir, os.DirFS(cfg.Dir)); err != nil {
			g.t.Error(err)
		}
	}
	s, err := Open(cfg)
	if err != nil {
		g.t.Fatal(err)
	}
	m.Store = s
	ctx, cancel := context.WithCancelCause(context.Background())
	m.cancel = cancel
	if g.http != nil {
		m.server = g.http.serve(cfg.NodeID, cfg.Addr, s.Handler())
	}
	go func() { m.ended <- s.Run(ctx) }()
	g.members = append(g.members, m)
	return m
}

// stop ends a member in an orderly way.
func (m *member) stop() error {
	m.cancel(context.Canceled)
	return m.waitEnded()
}

// waitEnded waits until Run returns and returns its result. The member is not part of g.members any more.
func (m *member) waitEnded() error {
	if m.server != nil {
		m.server.Close()
	}
	err := <-m.ended
	for i, o := range m.g.members {
		if o == m {
			m.g.members = append(m.g.members[:i:i], m.g.members[i+1:]...)
		}
	}
	return err
}

// kill ends a member as SIGKILL would: nothing is flushed, and the others are not told. m.dir is a copy of the disk at
// that moment, which restart uses.
func (m *member) kill() {
	m.g.t.Helper()
	m.cancel(ErrCrash)
	if err := m.waitEnded(); !errors.Is(err, ErrCrash) {
		m.g.t.Fatalf("killed member ended with %v", err)
	}
}

func (m *member) restart() *member {
	m.g.t.Helper()
	cfg := m.cfg
	cfg.Dir, cfg.Bootstrap = m.dir, false
	cfg.Transport = m.g.transport(cfg.NodeID)
	return m.g.start(cfg)
}

// wait waits until ok returns true, for at most 30 s of virtual time.
func (g *group) wait(what string, ok func() bool) {
	g.t.Helper()
	for range 3000 {
		if ok() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	g.t.Fatalf("%s: not within 30 s", what)
}

func (g *group) leader() *member {
	g.t.Helper()
	var leader *member
	g.wait("a leader", func() bool {
		for _, m := range g.members {
			if m.Leadership().Leader {
				leader = m
			}
		}
		return leader != nil
	})
	return leader
}

func (g *group) follower() *member {
	g.t.Helper()
	leader := g.leader()
	for _, m := range g.members {
		if m != leader {
			return m
		}
	}
	g.t.Fatal("there is no follower")
	return nil
}

// isolate cuts the connections between one member and all others, and returns the raft ids of the others.
func (g *group) isolate(m *member) (others []uint64) {
	for _, o := range g.members {
		if o != m {
			others = append(others, o.self)
		}
	}
	g.net.Partition([]uint64{m.self}, others)
	return others
}

// settle waits until all members have applied the same entries, and checks that their tables are equal (invariant I3).
func (g *group) settle() {
	g.t.Helper()
	g.wait("the same index everywhere", func() bool {
		time.Sleep(time.Microsecond) // virtual time passes only when no member has work left
		for _, m := range g.members {
			if m.Status().Applied != g.members[0].Status().Applied {
				return false
			}
		}
		return true
	})
	want := digest(g.t, g.members[0].Snapshot())
	for _, m := range g.members[1:] {
		if got := digest(g.t, m.Snapshot()); got != want {
			g.t.Errorf("%s and %s differ at index %d", m.cfg.NodeID, g.members[0].cfg.NodeID, m.Snapshot().Index())
		}
	}
}

func (g *group) end() {
	g.t.Helper()
	for len(g.members) > 0 {
		if err := g.members[0].stop(); err != nil {
			g.t.Error(err)
		}
	}
}

func digest(t testing.TB, s *cluster.Snapshot) string {
	t.Helper()
	d, err := s.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// createConfig returns a transaction that creates a config object with size bytes of data.
func createConfig(id string, size int) *cluster.Txn {
	return &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(storetest.Config(id, size))}}
}

// put creates the config with that id.
func (m *member) put(id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := m.Propose(ctx, createConfig(id, 100))
	return err
}

func (m *member) mustPut(ids ...string) {
	m.g.t.Helper()
	for _, id := range ids {
		if err := m.put(id); err != nil {
			m.g.t.Fatalf("put %s: %v", id, err)
		}
	}
}
