package requestlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/clockstep"
)

// node has a proxy's buffer and its daemon's files.
type node struct {
	Buffer
	*Files
	name string
}

func newNode(t *testing.T, name string) *node { return &node{Files: NewFiles(t.TempDir()), name: name} }

func (n *node) collect(context.Context) (err error) {
	for _, b := range n.Take() {
		err = errors.Join(err, n.Append(b))
	}
	return err
}

func (n *node) request(host, target string) {
	time.Sleep(time.Second)
	n.Add("s", Entry{Host: host, Target: target, Status: 200})
}

// pipeWriter is the node's end of a stream.
type pipeWriter struct {
	*httptest.ResponseRecorder
	to io.Writer
}

func (w pipeWriter) Write(p []byte) (int, error) { return w.to.Write(p) }

func (n *node) source(q Query) Source {
	return Source{n.name, func(ctx context.Context) (io.ReadCloser, error) {
		q.ServiceID = "s"
		body, _ := json.Marshal(q)
		in, out := io.Pipe()
		go func() {
			defer out.Close()
			req := httptest.NewRequestWithContext(ctx, http.MethodPost, Path, bytes.NewReader(body))
			n.Serve(pipeWriter{httptest.NewRecorder(), out}, req, n.collect)
		}()
		return in, nil
	}}
}

func merged(ctx context.Context, q Query, sources ...Source) string {
	var got []string
	Merge(ctx, q, sources, func(e Entry) { got = append(got, e.Node+e.Target+e.Notice) }, func() {})
	return strings.Join(got, " ")
}

func TestNodesAreMergedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, began := newNode(t, "a"), newNode(t, "b"), time.Now()
		for i, n := range []*node{a, b, b, a, b} {
			n.request([]string{"even.test", "odd.test"}[i%2], fmt.Sprint(i))
		}
		for want, q := range map[string]Query{
			"a0 b1 b2 a3 b4": {}, "a3 b4": {Tail: new(2)}, "": {Tail: new(0)}, "b1 a3": {Host: "odd.test"},
			"b1 b2": {Since: began.Add(2 * time.Second), Until: began.Add(4 * time.Second)},
		} {
			if got := merged(t.Context(), q, a.source(q), b.source(q)); got != want {
				t.Errorf("%+v: got %q, want %q", q, got, want)
			}
		}
	})
}

func TestFollowingGoesOnWithoutNodesThatFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.request("", "0")
		b.request("", "1")
		go func() {
			b.request("", "2")
			a.request("", "3")
			time.Sleep(time.Minute)
			b.request("", "4")
		}()
		refusing := Source{"c: ", func(context.Context) (io.ReadCloser, error) { return nil, errors.New("refused") }}
		silent := Source{"d: ", func(ctx context.Context) (io.ReadCloser, error) { <-ctx.Done(); return nil, ctx.Err() }}
		q := Query{Follow: true, Tail: new(1), Until: time.Now().Add(2 * time.Minute)}
		const want = "c: its requests are missing: refused d: its requests are missing: it no longer answers b1 b2 a3 b4"
		if got := merged(t.Context(), q, a.source(q), b.source(q), refusing, silent); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestMemoryAndDiskAreBounded(t *testing.T) {
	n := newNode(t, "a")
	follower := reader{files: n.Files, serviceID: "s"}
	for range 8 {
		for range 2500 {
			n.Add("s", Entry{Target: strings.Repeat("x", 1<<16), Status: 200})
		}
		if err := n.collect(t.Context()); err != nil {
			t.Fatal(err)
		}
		requests, dropped := 0, 0
		if err := follower.read(func(e Entry) {
			if _, err := fmt.Sscanf(e.Notice, "%d requests", &dropped); err != nil {
				requests++
			}
		}); err != nil || dropped == 0 || requests+dropped != 2500 {
			t.Fatalf("%d requests and %d dropped: %v", requests, dropped, err)
		}
	}
	used := func() (size int64) {
		entries, _ := os.ReadDir(n.dir)
		for _, e := range entries {
			info, _ := e.Info()
			size += info.Size()
		}
		return size
	}
	if n.Prune(time.Now()); used() < maxFile || used() > 2*maxFile {
		t.Errorf("the files have %d bytes", used())
	}
	if n.Prune(clockstep.By(t, time.Now(), 2*MaxAge)); used() < maxFile {
		t.Errorf("a step of the clock has left %d bytes", used())
	}
	n.Prune(time.Now())
	if n.Prune(time.Now().Add(MaxAge + time.Hour)); used() > 0 {
		t.Errorf("%d bytes are left of old files", used())
	}
	if len(n.written) > 0 {
		t.Errorf("services without files are still counted: %v", n.written)
	}
}

func FuzzAnyTargetIsOneEntry(f *testing.F) {
	f.Add("/a\n{\"Status\":1}\xff?token=x")
	f.Fuzz(func(t *testing.T, target string) {
		var b Buffer
		b.Add("s", Entry{Target: target, Status: 200})
		if lines := b.Take()[0].Lines; bytes.Count(lines, []byte("\n")) != 1 || !json.Valid(lines) {
			t.Errorf("%q became %q", target, lines)
		}
	})
}
