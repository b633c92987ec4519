package imagestore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// group is three managers with one state, on virtual time. The first one leads.
type group struct {
	t        *testing.T
	managers []*testManager
	noQuorum atomic.Bool
	// interrupt makes the next update fail at once, and take effect a second later.
	interrupt atomic.Bool

	mu    sync.Mutex
	state *cluster.State
}

type testManager struct {
	*Store
	free      atomic.Int64
	off, mute atomic.Bool
	sent      atomic.Int64 // bytes, to other managers
	conns     chan net.Conn
	closed    chan struct{}
}

func (m *testManager) Accept() (net.Conn, error) {
	select {
	case c := <-m.conns:
		return c, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}
func (m *testManager) Close() error   { close(m.closed); return nil }
func (m *testManager) Addr() net.Addr { return &net.TCPAddr{} }

func (g *group) Snapshot() *cluster.Snapshot {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state.Snapshot()
}

func (g *group) Read(context.Context) (*cluster.Snapshot, error) {
	if g.noQuorum.Load() {
		return nil, errors.New("no quorum")
	}
	return g.Snapshot(), nil
}

func (g *group) Update(_ context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	if g.interrupt.Swap(false) {
		time.AfterFunc(time.Second, func() { _, _ = g.Update(context.Background(), fn) })
		return 0, context.Canceled
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	snap := g.state.Snapshot()
	txn, err := fn(snap)
	if err == nil && len(txn.Changes) > 0 {
		_, err = g.state.Apply(txn, snap.Index()+1)
	}
	return 0, err
}

func (g *group) Members() []protocol.Member {
	return []protocol.Member{{NodeID: "a", Addr: "a:1"}, {NodeID: "b", Addr: "b:1"}, {NodeID: "c", Addr: "c:1"}}
}

func (g *group) transport(id string) http.RoundTripper {
	m := g.managers[id[0]-'a']
	dial := func(context.Context, string, string) (net.Conn, error) {
		if m.off.Load() {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		if m.mute.Load() {
			return near, nil
		}
		select {
		case m.conns <- far:
			return countedConn{near, &m.sent}, nil
		case <-m.closed:
			return nil, net.ErrClosed
		}
	}
	return &http.Transport{DisableKeepAlives: true, DialTLSContext: dial}
}

type countedConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

func inGroup(t *testing.T, test func(t *testing.T, g *group, a, b, c *testManager)) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{t: t, state: cluster.NewState()}
		for _, member := range g.Members() {
			n := &cluster.Node{}
			n.ID, n.Spec.Role = member.NodeID, swarm.NodeRoleManager
			n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
			g.change(cluster.CreateOf(n))
			m := &testManager{conns: make(chan net.Conn), closed: make(chan struct{}), Store: Open(Config{
				Dir: filepath.Join(t.TempDir(), "images"), NodeID: n.ID, State: g, Transport: g.transport,
				Logger: slog.New(slog.DiscardHandler),
			})}
			m.free.Store(1 << 40)
			m.disk.free = func(string) (int64, error) { return m.free.Load(), nil }
			g.managers = append(g.managers, m)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer synctest.Wait() // for the requests that the servers have cut off
		defer running.Wait()
		for _, m := range g.managers {
			server := &http.Server{Handler: m.Handler(), BaseContext: func(net.Listener) context.Context { return ctx }}
			defer server.Close()
			running.Go(func() { _ = server.Serve(m) })
			running.Go(func() { m.Run(ctx) })
		}
		defer cancel()
		running.Go(func() { g.managers[0].RunLeader(ctx) })
		synctest.Wait()
		test(t, g, g.managers[0], g.managers[1], g.managers[2])
	})
}

func (g *group) change(changes ...cluster.Change) {
	g.t.Helper()
	_, err := g.Update(g.t.Context(), func(*cluster.Snapshot) (*cluster.Txn, error) {
		return &cluster.Txn{Time: time.Now(), Changes: changes}, nil
	})
	must(g.t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got error %v, want one with %q", err, part)
		}
	}
}

// pass lets time go by, and the managers finish what they do.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// contents has the bytes of blobs.
type contents map[cluster.Blob]string

func (c contents) add(content string) cluster.Blob {
	sum := sha256.Sum256([]byte(content))
	b := cluster.Blob{Digest: digestOf(sum[:]), Size: int64(len(content))}
	c[b] = content
	return b
}

func (c contents) addJSON(v any) cluster.Blob {
	encoded, _ := json.Marshal(v)
	return c.add(string(encoded))
}

func (c contents) manifest(os, architecture string, layers ...string) cluster.Blob {
	var blobs []cluster.Blob
	for _, layer := range layers {
		blobs = append(blobs, c.add(layer))
	}
	config := c.add(fmt.Sprintf(`{"os":%q,"architecture":%q,"config":{"Env":["A=1"]}}`, os, architecture))
	return c.addJSON(map[string]any{"config": config, "layers": blobs})
}

func (c contents) read(b cluster.Blob) ([]byte, error) {
	if content, ok := c[b]; ok {
		return []byte(content), nil
	}
	return nil, errors.New("absent")
}

func blobOf(content string) cluster.Blob { return contents{}.add(content) }

// upload sends what a manager lacks of an image, and returns its manifest and the number of uploads.
func (g *group) upload(to *testManager, push string, layers ...string) (root cluster.Blob, uploads int) {
	g.t.Helper()
	c := contents{}
	root = c.manifest("linux", "amd64", layers...)
	for b, content := range c {
		missing, err := to.Missing(push, []cluster.Blob{b})
		must(g.t, err)
		if len(missing) > 0 {
			must(g.t, to.Upload(push, b, strings.NewReader(content)))
			uploads++
		}
	}
	return root, uploads
}

func (g *group) commit(push string, root cluster.Blob, names ...string) (api.CommitResponse, error) {
	return g.managers[0].Commit(g.t.Context(), push, api.CommitRequest{Root: root, Names: names})
}

func (g *group) push(to *testManager, push, name string, layers ...string) api.CommitResponse {
	g.t.Helper()
	root, _ := g.upload(to, push, layers...)
	response, err := g.commit(push, root, name)
	must(g.t, err)
	synctest.Wait()
	return response
}

func (g *group) wantHolders(id, want string) {
	g.t.Helper()
	if got := strings.Join(g.Snapshot().Image(id).Holders, ""); got != want {
		g.t.Fatalf("the holders are %q, want %q", got, want)
	}
}

// wantOn checks which managers have a layer with the right bytes.
func (g *group) wantOn(layer, want string) {
	g.t.Helper()
	got := ""
	for _, m := range g.managers {
		if content, _ := os.ReadFile(m.disk.path(blobOf(layer).Digest)); string(content) == layer {
			got += m.cfg.NodeID
		}
	}
	if got != want {
		g.t.Fatalf("layer %.20q is on %q, want %q", layer, got, want)
	}
}

func (m *testManager) damage(t *testing.T, layer string) {
	must(t, os.WriteFile(m.disk.path(blobOf(layer).Digest), bytes.ToUpper([]byte(layer)), 0o600))
}

func (m *testManager) serve(method, path string, header ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
	if len(header) == 2 {
		r.Header.Set(header[0], header[1])
	}
	m.Handler().ServeHTTP(w, r)
	return w
}

func TestPushReachesAllManagersAndOnlyNewBlobsTravel(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, b, _ *testManager) {
		pass(time.Hour)
		if _, err := os.Stat(a.cfg.Dir); err == nil {
			t.Error("a cluster without images has a directory for them")
		}
		large := strings.Repeat("x", 2*syncEvery+1)
		response := g.push(b, "1", "app", large, "")
		g.wantHolders(response.Image.ID, "abc")
		g.wantOn(large, "abc")
		if want := "miniswarm.internal/app:latest@" + response.Image.ID; !slices.Equal(response.Refs, []string{want}) {
			t.Errorf("got %v, want %s", response.Refs, want)
		}
		if _, uploads := g.upload(a, "2", large, "new"); uploads != 2 {
			t.Errorf("%d blobs were uploaded, want the layer and the manifest", uploads)
		}
	})
}

func TestOthersFetchAnUploadBeforeItsCommit(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		must(t, a.Upload("1", blobOf("first second"), strings.NewReader("first second")))
		synctest.Wait()
		g.wantOn("first second", "abc")
	})
}

func TestFetchEndsWhenTheDiskFails(t *testing.T) {
	inGroup(t, func(t *testing.T, _ *group, a, b, _ *testManager) {
		layer, readOnly := strings.Repeat("x", 1<<20), errors.New("read-only file system")
		must(t, a.Upload("1", blobOf(layer), strings.NewReader(layer)))
		synctest.Wait()
		a.sent.Store(0)
		err := b.fetcher.fromAny(t.Context(), blobOf(layer), []string{"a"}, func(io.Reader) error { return readOnly })
		wantError(t, err, readOnly.Error())
		if n := a.sent.Load(); n > int64(len(layer)/2) {
			t.Errorf("%d bytes travelled for nothing", n)
		}
	})
}

func TestReleasedManagersReadBlobs(t *testing.T) {
	inGroup(t, func(t *testing.T, _ *group, a, _, _ *testManager) {
		must(t, a.Upload("1", blobOf("layer"), strings.NewReader("layer")))
		if got := a.serve("GET", protocol.PathImages+"/copy/"+blobOf("layer").Digest).Body.String(); got != "layer" {
			t.Errorf("got %q", got)
		}
	})
}

func TestCommitNeedsAMajority(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, b, c *testManager) {
		b.free.Store(reserve)
		c.mute.Store(true)
		root, _ := g.upload(a, "1", "layer")
		_, err := g.commit("1", root, "app")
		wantError(t, err, "2 of 3 managers", "b: not enough space", "c: ")
		if !apierror.NoRoomForImage.Caused(err) || g.Snapshot().Image(root.Digest) != nil {
			t.Fatalf("the refusal lacks its reason, or the image is recorded: %v", err)
		}
		b.free.Store(1 << 40)
		_, err = g.commit("1", root, "app")
		must(t, err)
		pass(time.Minute)
		g.wantHolders(root.Digest, "ab")
		c.mute.Store(false)
		pass(time.Minute)
		g.wantHolders(root.Digest, "abc")
		c.off.Store(true)
		pass(time.Minute)
		g.wantHolders(root.Digest, "abc") // it is only off
	})
}

func TestLeaderLooksAfterAnInterruptedFirstPush(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, c *testManager) {
		c.off.Store(true)
		root, _ := g.upload(a, "1", "layer")
		g.interrupt.Store(true)
		_, err := g.commit("1", root, "app")
		wantError(t, err, "canceled")
		c.off.Store(false)
		pass(time.Minute)
		g.wantHolders(root.Digest, "abc")
	})
}

func TestLeaderWithAFullDiskCommits(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, b, _ *testManager) {
		a.free.Store(0)
		response := g.push(b, "1", "app", "layer")
		g.wantHolders(response.Image.ID, "bc")
		if len(response.Notes) != 1 || !strings.Contains(response.Notes[0], "a: not enough space") {
			t.Errorf("the notes are %q", response.Notes)
		}
	})
}

// filling makes a disk full when it is read.
type filling struct{ m *testManager }

func (f filling) Read([]byte) (int, error) { f.m.free.Store(reserve - 1); return 0, io.EOF }

func TestRefusedUploadsLeaveNothing(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		for _, content := range []string{"LAYER", "laye", "layers"} {
			wantError(t, a.Upload("1", blobOf("layer"), strings.NewReader(content)), "does not match")
		}
		wantError(t, a.Upload("1", cluster.Blob{Digest: "sha256:../x"}, strings.NewReader("")), "invalid digest")
		large := strings.Repeat("x", syncEvery+1)
		wantError(t, a.Upload("1", blobOf(large), io.MultiReader(filling{a}, strings.NewReader(large))),
			"not enough space")
		_, err := a.Missing("1", []cluster.Blob{blobOf("layer")})
		wantError(t, err, "manager a: not enough space")
		synctest.Wait()
		for _, m := range g.managers {
			if left, _ := os.ReadDir(m.cfg.Dir); len(left) > 0 {
				t.Errorf("%s has %v", m.cfg.NodeID, left)
			}
		}
	})
}

func TestCommitRefusesAnImageWithoutALayer(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		c := contents{}
		root := c.manifest("linux", "amd64", "layer")
		delete(c, blobOf("layer"))
		for b, content := range c {
			must(t, a.Upload("1", b, strings.NewReader(content)))
		}
		_, err := g.commit("1", root, "app")
		wantError(t, err, "no manager has blob "+blobOf("layer").Digest)
	})
}

func TestCommitRefusesOddPlatformsAndTooManyNames(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		for _, tc := range []struct {
			os, architecture string
			names            int
			want             string
		}{
			{strings.Repeat("x", 1<<20), "amd64", 1, "must be short words"},
			{"linux", "amd\n64", 1, `"amd\n64" must be short words`},
			{"linux", "amd64", maxPushNames + 1, "at most 1000 names"},
		} {
			c := contents{}
			root := c.manifest(tc.os, tc.architecture, "layer")
			for b, content := range c {
				must(t, a.Upload("1", b, strings.NewReader(content)))
			}
			_, err := g.commit("1", root, strings.Fields(strings.Repeat("app ", tc.names))...)
			if wantError(t, err, tc.want); len(err.Error()) > 300 {
				t.Errorf("the error has %d bytes", len(err.Error()))
			}
		}
	})
}

func TestCommitNamesEnginesThatCannotUnpackZstd(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		for id, version := range map[string]string{"a": "23.0.0", "b": "20.10.24+dfsg1"} {
			n := *g.Snapshot().Node(id)
			n.Description.Engine.EngineVersion = version
			g.change(cluster.UpdateOf(&n))
		}
		for compression, want := range map[string]bool{"gzip": false, "zstd": true} {
			c := contents{}
			layer := c.add("layer")
			layer.MediaType = "application/vnd.oci.image.layer.v1.tar+" + compression
			root := c.addJSON(map[string]any{"config": c.add("{}"), "layers": []cluster.Blob{layer}})
			for b, content := range c {
				must(t, a.Upload(compression, b, strings.NewReader(content)))
			}
			response, err := g.commit(compression, root, "app")
			must(t, err)
			if strings.Contains(strings.Join(response.Notes, ""), "Engine of b cannot unpack") != want {
				t.Errorf("%s: the notes are %q", compression, response.Notes)
			}
		}
	})
}

func TestDamageIsRepaired(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, b, c *testManager) {
		id := g.push(a, "1", "app", "layer").Image.ID
		report := protocol.PathDamaged + blobOf("layer").Digest
		a.damage(t, "layer")
		b.damage(t, "layer")
		a.serve("POST", report) // a asks b first, and tells it
		pass(time.Minute)
		g.wantOn("layer", "abc")

		for _, m := range g.managers {
			m.damage(t, "layer")
		}
		c.serve("POST", report)
		pass(time.Minute)
		g.wantHolders(id, "")
		g.push(c, "2", "app", "layer")
		g.wantOn("layer", "abc")

		b.damage(t, "layer")
		must(t, os.Chtimes(b.disk.path(blobOf("layer").Digest), time.Time{}, time.Now().Add(-verifyAfter)))
		pass(time.Minute)
		g.wantOn("layer", "abc")
	})
}

func TestABackupGetsNoDamagedBlob(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, b, c *testManager) {
		g.push(a, "1", "app", "layer")
		read := func() (string, error) {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
			r.SetPathValue("digest", blobOf("layer").Digest)
			err := a.ServeChecked(w, r, blobOf("layer"))
			return w.Body.String(), err
		}
		a.damage(t, "layer")
		if got, err := read(); got != "layer" {
			t.Errorf("got %q: %v", got, err)
		}
		for _, m := range g.managers {
			m.damage(t, "layer")
		}
		if got, err := read(); got != "" || err == nil {
			t.Errorf("without a right copy, got %q: %v", got, err)
		}
	})
}

func TestCleanupSkipsAPushInProgress(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		g.push(a, "1", "old", "shared", "old")
		root, _ := g.upload(a, "2", "shared", "new")
		g.upload(a, "3", "abandoned")
		_, err := a.Remove(t.Context(), "old")
		must(t, err)
		synctest.Wait()
		g.wantOn("old", "")
		pass(leaseTime / 2)
		_, err = g.commit("2", root, "new")
		must(t, err)
		g.wantOn("abandoned", "abc")
		g.noQuorum.Store(true)
		pass(leaseTime)
		g.wantOn("abandoned", "abc") // a record may name it
		g.noQuorum.Store(false)
		pass(time.Minute)
		g.wantOn("abandoned", "")
		g.wantOn("shared", "abc")
	})
}

func TestManyPushesStayBounded(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, c *testManager) {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = "web", "web"
		svc.PreviousSpec = &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: g.push(a, "first", "app", "base", "first").Refs[0]},
		}}
		g.change(cluster.CreateOf(svc))
		for i := range 10 {
			g.push(a, fmt.Sprint(i), "app", "base", fmt.Sprint(i))
		}
		pass(2 * time.Minute)
		g.wantOn("first", "abc")
		g.wantOn("9", "abc")
		if files, _ := c.disk.list(); len(files) != 6 {
			t.Errorf("c has %d files, want the base, the configuration, two layers and two manifests", len(files))
		}
	})
}

func TestRestartKeepsBlobsOfAnOpenPush(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		g.upload(a, "1", "layer")
		partial := filepath.Join(a.cfg.Dir, partialPrefix+"1")
		must(t, os.WriteFile(partial, nil, 0o600))
		restarted := Open(a.cfg)
		files, _ := restarted.disk.list()
		must(t, restarted.reconcile(t.Context(), files))
		if _, err := os.Stat(partial); err == nil || !restarted.disk.has(blobOf("layer")) {
			t.Error("the partial file is still there, or the blob is not")
		}
	})
}

func TestNodesReadBlobs(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, c *testManager) {
		g.push(a, "1", "app", "layer")
		if w := c.serve("GET", protocol.PathBlobs+blobOf("layer").Digest, "Range", "bytes=2-"); w.Body.String() != "yer" {
			t.Errorf("got %d %q", w.Code, w.Body)
		}
		for digest, want := range map[string]int{blobOf("other").Digest: 404, "": 404, "sha256:..%2Fraft": 400} {
			if got := c.serve("GET", protocol.PathBlobs+digest).Code; got != want {
				t.Errorf("%q: got %d, want %d", digest, got, want)
			}
		}
	})
}

func TestInventorySaysNothingAboutALaterPush(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		before, held := g.Snapshot(), a.collectInventories(t.Context())
		g.push(a, "1", "app", "layer")
		if txn := updateRecords(before, g.Snapshot(), held, time.Now(), 0); len(txn.Changes) > 0 {
			t.Errorf("got the changes %+v", txn.Changes)
		}
	})
}

func TestDeleteRemovesOnlyTheStoresFiles(t *testing.T) {
	disk := disk{dir: t.TempDir()}
	link, foreign := filepath.Join(t.TempDir(), "images"), filepath.Join(disk.dir, "holiday.jpg")
	must(t, os.Symlink(disk.dir, link))
	for _, path := range []string{disk.path(blobOf("layer").Digest), filepath.Join(disk.dir, partialPrefix), foreign} {
		must(t, os.WriteFile(path, nil, 0o600))
	}
	must(t, Delete(link))
	if left, err := os.ReadDir(link); len(left) != 1 || left[0].Name() != filepath.Base(foreign) {
		t.Fatalf("behind the link are %v (%v), want only the foreign file", left, err)
	}
	must(t, errors.Join(os.Remove(foreign), Delete(disk.dir), Delete(disk.dir)))
	if _, err := os.Stat(disk.dir); err == nil {
		t.Error("the empty directory is still there")
	}
}

func TestImagesExpireOnlyOnceTheClockIsTrusted(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group, a, _, _ *testManager) {
		before := g.Snapshot()
		g.push(a, "1", "app", "layer")
		g.push(a, "2", "app", "other layer")
		for steady, want := range map[time.Duration]int{45 * time.Second: 0, time.Hour: 1} {
			txn := updateRecords(before, g.Snapshot(), nil, time.Now().AddDate(0, 0, 100), wallclock.Steady(steady))
			if len(txn.Changes) != want {
				t.Errorf("after %v, the changes are %+v", steady, txn.Changes)
			}
		}
	})
}
