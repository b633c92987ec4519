package node

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/lab/claim"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
)

// parallelTests is how many tests run at the same time. Their nodes mostly wait for each other's heartbeats.
const parallelTests = "8"

// engineSocket is served by an engine without containers, which all nodes share.
var engineSocket string

func TestMain(m *testing.M) {
	flag.Parse()
	isSet := false
	flag.Visit(func(f *flag.Flag) { isSet = isSet || f.Name == "test.parallel" })
	if !isSet {
		_ = flag.Set("test.parallel", parallelTests)
	}
	os.Exit(runWithEngine(m))
}

func runWithEngine(m *testing.M) int {
	dir, err := os.MkdirTemp("", "node")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	engineSocket = filepath.Join(dir, "engine.sock")
	l, err := net.Listen("unix", engineSocket)
	if err != nil {
		panic(err)
	}
	engine := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(serveEmptyEngine)}}
	engine.Start()
	defer engine.Close()
	defer engine.CloseClientConnections()
	return m.Run()
}

// serveEmptyEngine responds like an engine that has no containers and no networks.
func serveEmptyEngine(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Api-Version", "1.41")
	switch path.Base(r.URL.Path) {
	case "json", "networks":
		_, _ = io.WriteString(w, "[]")
	case "events":
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		_, _ = io.WriteString(w, "{}")
	}
}

// testAll reports whether tests run all variants. Otherwise they run a sample.
func testAll() bool { return os.Getenv("MINISWARM_TEST_ALL") == "1" }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logRecorder is the log of a node's daemons.
type logRecorder struct {
	slog.Handler

	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
	out  io.Writer    // guarded by mu
}

func (r *logRecorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.text.Write(p)
	return r.out.Write(p)
}

// detach stops writing to the test's output. The handler of a request may log after its daemon and the test have ended.
func (r *logRecorder) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out = io.Discard
}

// logged counts the lines of a node's log that contain all the texts.
func logged(n *Node, texts ...string) (count int) {
	r := n.cfg.Logger.Handler().(*logRecorder)
	r.mu.Lock()
	defer r.mu.Unlock()
lines:
	for line := range strings.Lines(r.text.String()) {
		for _, text := range texts {
			if !strings.Contains(line, text) {
				continue lines
			}
		}
		count++
	}
	return count
}

// newNode returns a node without a data plane. Its engine has no containers.
func newNode(t *testing.T, change ...func(*Config)) *Node {
	t.Helper()
	dir := t.TempDir()
	log := &logRecorder{out: t.Output()}
	t.Cleanup(log.detach)
	log.Handler = slog.NewTextHandler(log, nil)
	cfg := Config{
		StateDir: filepath.Join(dir, "state"),
		RunDir:   filepath.Join(dir, "files"),
		Socket:   filepath.Join(dir, "run", "m.sock"),
		Engine:   "unix://" + engineSocket,
		Version:  "test",
		Logger:   slog.New(log),
	}
	for _, c := range change {
		c(&cfg)
	}
	n, err := New(cfg)
	must(t, err)
	return n
}

func withoutEngine(c *Config) { c.Engine = "unix://" + filepath.Join(c.StateDir, "no-engine.sock") }

// run runs a node's daemon until stop is called or the test ends.
func run(t *testing.T, n *Node) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stop = sync.OnceValue(func() error { cancel(); return <-done })
	t.Cleanup(func() { _ = stop() })
	wait.For(t, "daemon that serves its socket", func() bool {
		conn, err := net.Dial("unix", n.cfg.Socket)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return stop
}

// restarted runs a node that was stopped, like a new process would. change may change its configuration.
func restarted(t *testing.T, n *Node, change ...func(*Config)) (again *Node, stop func() error) {
	t.Helper()
	cfg := n.cfg
	for _, c := range change {
		c(&cfg)
	}
	again, err := New(cfg)
	must(t, err)
	return again, run(t, again)
}

// freePort returns an address to listen on. It stays reserved for the test, also while its nodes are stopped.
func freePort(t *testing.T) string {
	t.Helper()
	return claim.Addr(t).String()
}

// snapshot reads the cluster through a manager. It returns nil if that is not possible now.
func snapshot(t *testing.T, n *Node) *cluster.Snapshot {
	t.Helper()
	c, err := n.Control()
	if err != nil {
		return nil
	}
	snap, err := c.Read(t.Context())
	if err != nil {
		return nil
	}
	return snap
}

// nodeOf returns a node's object in the cluster of manager m, an empty one if it cannot be read now.
func nodeOf(t *testing.T, m *Node, id string) *cluster.Node {
	t.Helper()
	if snap := snapshot(t, m); snap != nil && snap.Node(id) != nil {
		return snap.Node(id)
	}
	return &cluster.Node{}
}

// isLeader reports whether a node leads its cluster.
func isLeader(n *Node) bool {
	lm := n.manager()
	return lm != nil && lm.manager.Dispatcher() != nil
}

// clusterOf returns the cluster of nodes that run already.
func clusterOf(t *testing.T, nodes ...*Node) *testCluster { return &testCluster{t: t, nodes: nodes} }

// update changes the cluster through its leader, which may change at any time on a busy machine. An attempt that fails
// may still have been stored.
func (c *testCluster) update(changes func(*cluster.Snapshot) []cluster.Change) {
	c.t.Helper()
	wait.Until(c.t, func() error {
		ctl, err := c.leader().Control()
		if err != nil {
			return err
		}
		_, err = ctl.Update(c.t.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			return &cluster.Txn{Changes: changes(snap)}, nil
		})
		return err
	})
}

// write stores a config.
func (c *testCluster) write(name string) {
	c.t.Helper()
	c.update(func(snap *cluster.Snapshot) []cluster.Change {
		if snap.Config(name) != nil {
			return nil
		}
		config := &cluster.Config{}
		config.ID, config.Spec.Name = name, name
		return []cluster.Change{cluster.CreateOf(config)}
	})
}

// write stores a config in a cluster whose only manager is n.
func write(t *testing.T, n *Node, name string) {
	t.Helper()
	clusterOf(t, n).write(name)
}

// awaitSession waits until the present leader has a session with a node.
func (c *testCluster) awaitSession(n *Node) {
	c.t.Helper()
	wait.For(c.t, "session with the leader", func() bool { return hasSession(c.leader(), n.Info().NodeID) })
}

// awaitSession waits until the leader on a node has a session with another node.
func awaitSession(t *testing.T, leader, other *Node) {
	t.Helper()
	wait.For(t, "session with the leader", func() bool { return hasSession(leader, other.Info().NodeID) })
}

func hasSession(leader *Node, id string) bool {
	lm := leader.manager()
	if lm == nil || id == "" {
		return false
	}
	d := lm.manager.Dispatcher()
	return d != nil && d.NodeConnected(id)
}

// testCluster is a cluster of nodes in this process. The managers come first.
type testCluster struct {
	t     *testing.T
	nodes []*Node
	stops []func() error
}

// newTestCluster returns a cluster in which all nodes are ready and all managers vote.
func newTestCluster(t *testing.T, managers, workers int) *testCluster {
	t.Helper()
	c := &testCluster{t: t}
	_, err := c.addDaemon().Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	for range managers - 1 {
		c.join(identity.Manager)
	}
	for range workers {
		c.join(identity.Worker)
	}
	c.awaitVoters(managers)
	wait.For(t, "cluster in which all nodes are ready and know the managers", func() bool {
		for _, n := range c.nodes {
			info := n.Info()
			ready := nodeOf(t, c.nodes[0], info.NodeID).Status.State == swarm.NodeStateReady
			if !ready || len(info.RemoteManagers) != managers {
				return false
			}
		}
		return true
	})
	return c
}

// addDaemon adds a node that is part of no cluster.
func (c *testCluster) addDaemon(change ...func(*Config)) *Node {
	c.t.Helper()
	n := newNode(c.t, change...)
	c.nodes = append(c.nodes, n)
	c.stops = append(c.stops, run(c.t, n))
	return n
}

// join adds a node to the cluster.
func (c *testCluster) join(role identity.Role) *Node {
	c.t.Helper()
	first := c.nodes[0]
	tokens := snapshot(c.t, first).Cluster().JoinTokens
	req := swarm.JoinRequest{
		ListenAddr:  freePort(c.t),
		RemoteAddrs: []string{first.current().state.AdvertiseAddr},
		JoinToken:   tokens.Worker,
	}
	if role == identity.Manager {
		req.JoinToken = tokens.Manager
	}
	n := c.addDaemon()
	must(c.t, n.Join(c.t.Context(), req))
	return n
}

// stop stops the daemon of node i.
func (c *testCluster) stop(i int) { c.t.Helper(); must(c.t, c.stops[i]()) }

// restart starts the daemon of node i again. It stops the daemon first if it runs.
func (c *testCluster) restart(i int, change ...func(*Config)) *Node {
	c.t.Helper()
	c.stop(i)
	c.nodes[i], c.stops[i] = restarted(c.t, c.nodes[i], change...)
	return c.nodes[i]
}

// leader waits for the node that leads.
func (c *testCluster) leader() (leader *Node) {
	c.t.Helper()
	wait.For(c.t, "leader", func() bool {
		for _, n := range c.nodes {
			if isLeader(n) {
				leader = n
				return true
			}
		}
		return false
	})
	return leader
}

// follower returns the index of a manager that does not lead.
func (c *testCluster) follower() int {
	c.t.Helper()
	leader := c.leader()
	for i, n := range c.nodes {
		if n != leader && n.manager() != nil {
			return i
		}
	}
	c.t.Fatal("there is no follower")
	return 0
}

// awaitVoters waits until the raft group has this number of members, and all of them vote.
func (c *testCluster) awaitVoters(want int) {
	c.t.Helper()
	wait.For(c.t, fmt.Sprintf("group of %d voters", want), func() bool {
		lm := c.leader().manager()
		if lm == nil {
			return false
		}
		members := lm.store.Members()
		return len(members) == want && recovery.Voters(members) == want
	})
}

// setRole changes a node's role through the API. It asks again if the leader has changed meanwhile.
func (c *testCluster) setRole(id string, role swarm.NodeRole) (err error) {
	c.t.Helper()
	wait.Until(c.t, func() error {
		err = nodeUpdate(c.t, c.leader(), id, func(s *swarm.NodeSpec) { s.Role = role })
		return errorWith(err, "leader")
	})
	return err
}

// mustSetRole is setRole for a change that must be accepted. A manager that is slow counts as lost for a moment.
func (c *testCluster) mustSetRole(id string, role swarm.NodeRole) {
	c.t.Helper()
	var err error
	wait.Until(c.t, func() error {
		err = c.setRole(id, role)
		return errorWith(err, "loss of quorum")
	})
	must(c.t, err)
}

// errorWith returns err if it contains the text, and nil otherwise.
func errorWith(err error, text string) error {
	if err != nil && strings.Contains(err.Error(), text) {
		return err
	}
	return nil
}

// changeRole changes a node's role and waits until certificate, manager and node object have it.
func (c *testCluster) changeRole(n *Node, role swarm.NodeRole) {
	c.t.Helper()
	c.mustSetRole(n.Info().NodeID, role)
	c.awaitRole(n, identity.Role(role))
}

func (c *testCluster) awaitRole(n *Node, role identity.Role) {
	c.t.Helper()
	isManager := role == identity.Manager
	wait.For(c.t, "node that is a "+string(role), func() bool {
		info, creds := n.Info(), n.credentials.Current()
		if creds == nil || creds.Identity.Role != role || info.ControlAvailable != isManager {
			return false
		}
		obj := nodeOf(c.t, c.leader(), creds.Identity.NodeID)
		return obj.Role == role && (obj.RaftID != 0) == isManager && (obj.ManagerAddr != "") == isManager
	})
}
