package volumehost

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

type files = map[string]string

// world has the nodes "a" and "b", and their leader's client. Node a has the volume "db".
type world struct {
	*testing.T
	volumecopy.Client
	a, b *testNode
	// wrap changes the leader's connection to a node. It may be nil.
	wrap func(node string, conn net.Conn) net.Conn
}

type testNode struct {
	*fakeEngine
	t        *testing.T
	stateDir string
	addr     string
	stop     func()
	place    place
	host     *Host
	space    func(dir string) (diskspace.Space, error)

	disposable func(ctx context.Context, volume string) bool
}

var (
	first  = files{"table": "1", "log/0001": "begin"}
	second = files{"table": "2", "log/0002": "commit"}
)

func newWorld(t *testing.T) *world {
	t.Parallel()
	w := &world{T: t, a: newTestNode(t), b: newTestNode(t)}
	w.Dial = func(_ context.Context, node string) (net.Conn, error) {
		conn, err := net.Dial("tcp", map[string]*testNode{"a": w.a, "b": w.b}[node].addr)
		if err == nil && w.wrap != nil {
			conn = w.wrap(node, conn)
		}
		return conn, err
	}
	w.a.with(func() { w.a.create("db", map[string]string{"stack": "shop"}) })
	w.a.set("db", first)
	return w
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{fakeEngine: newFakeEngine(t), t: t, stateDir: t.TempDir(), stop: func() {}, space: diskspace.Of}
	n.place = place(filepath.Join(n.root, homeName, "db"))
	n.restart()
	t.Cleanup(func() { n.stop() })
	return n
}

func openEngine(t *testing.T, address string) engineclient.CopyEngine {
	adapter, err := engineclient.Open(address)
	must(t, err)
	return engineclient.CopyEngine{Adapter: adapter}
}

// restart starts a new daemon.
func (n *testNode) restart() {
	n.stop()
	h := New(openEngine(n.t, n.address), n.stateDir, slog.New(slog.DiscardHandler))
	n.host, h.Space, h.Disposable = h, n.space, n.disposable
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = h.Run(ctx) })
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		running.Add(1)
		defer running.Done()
		h.ServeHTTP(w, r)
	}))
	s.Config.BaseContext = func(net.Listener) context.Context { return ctx }
	s.Start()
	n.addr, n.stop = s.Listener.Addr().String(), func() { s.Close(); cancel(); running.Wait() }
}

// set makes the directory of a volume have exactly these files. It may be called with the lock.
func (n *testNode) set(volume string, content files) {
	entries, _ := os.ReadDir(n.dir(volume))
	for _, e := range entries {
		_ = os.RemoveAll(filepath.Join(n.dir(volume), e.Name()))
	}
	for name, text := range content {
		path := filepath.Join(n.dir(volume), name)
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			n.t.Error(err)
		}
	}
}

func (n *testNode) run(id string) (c *fakeContainer) {
	n.with(func() { c = n.start(id, "db") })
	return c
}

func (n *testNode) paused(id string) (paused bool) {
	n.with(func() { paused = n.containers[id].state.Paused })
	return paused
}

func (w *world) expect(dir string, want files) {
	w.Helper()
	got := files{}
	must(w.T, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			text, _ := os.ReadFile(filepath.Join(dir, name))
			got[name] = string(text)
		}
		return err
	}))
	if !maps.Equal(got, want) {
		w.Errorf("%s has %.20q, want %.20q", dir, got, want)
	}
}

func (w *world) refused(err error, want volumecopy.Code) {
	w.Helper()
	if volumecopy.CodeOf(err) != want {
		w.Fatalf("got %v (%q), want the refusal %q", err, volumecopy.CodeOf(err), want)
	}
}

func (w *world) info(node string) volumecopy.Info {
	w.Helper()
	info, err := w.Inspect(w.Context(), node, "db")
	must(w.T, err)
	return info
}

// Copy makes or renews the standby copy of one volume.
func (w *world) Copy(
	ctx context.Context, t volumecopy.Transfer, progress func(volumecopy.Progress),
) ([]volumecopy.Result, error) {
	return w.CopyTogether(ctx, []volumecopy.Transfer{t}, progress)
}

func aToB(id string) volumecopy.Transfer {
	return volumecopy.Transfer{ID: id, Volume: "db", From: "a", To: "b", MaxPause: wait.Limit}
}

var exportOfDB = volumecopy.Export{ID: "e", Volume: "db", MaxPause: wait.Limit}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errOf[T any](_ T, err error) error { return err }
