package portforward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// rig is a Forwarder, a manager and a node. Connections to the task "up" arrive at replica.
type rig struct {
	t        *testing.T
	local    Listener
	replica  Listener
	task     atomic.Value
	failures chan error
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, failures: make(chan error, 10)}
	r.task.Store("up")
	var err error
	for _, l := range []*Listener{&r.local, &r.replica} {
		if *l, err = Listen(Mapping{Remote: 5432}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
	}
	mux := http.NewServeMux()
	mux.Handle(Pattern, NewHandler(func(_ context.Context, task string, port uint16) (*net.TCPConn, error) {
		if task != "up" {
			return nil, fmt.Errorf("nothing listens on port %d", port)
		}
		return net.DialTCP("tcp", nil, r.replica.Addr().(*net.TCPAddr))
	}))
	node := httptest.NewServer(mux)
	t.Cleanup(node.Close)
	manager := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "http", Host: node.Listener.Addr().String()})
		p.Out.URL.Path = strings.NewReplacer("/miniswarm", "", "/engine", "").Replace(p.In.URL.Path)
	}})
	t.Cleanup(manager.Close)
	f := Forwarder{
		Choose:   func(context.Context) (string, error) { return r.task.Load().(string), nil },
		Dial:     func(context.Context) (net.Conn, error) { return net.Dial("tcp", manager.Listener.Addr().String()) },
		Parallel: 2,
		Failed:   func(_ Mapping, err error) { r.failures <- err },
	}
	var serving sync.WaitGroup
	serving.Go(func() { f.Serve(t.Context(), []Listener{r.local}) })
	t.Cleanup(serving.Wait)
	return r
}

func (r *rig) use(conn *net.TCPConn, err error) *net.TCPConn {
	if err != nil {
		r.t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(time.Minute))
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// connect returns the two ends of a forwarded connection.
func (r *rig) connect() [2]*net.TCPConn {
	client := r.use(net.DialTCP("tcp", nil, r.local.Addr().(*net.TCPAddr)))
	return [2]*net.TCPConn{client, r.use(r.replica.AcceptTCP())}
}

// refusal returns why a new connection is not forwarded.
func (r *rig) refusal() string {
	if conn, err := net.Dial("tcp", r.local.Addr().String()); err == nil { // the reset may come first
		defer conn.Close()
	}
	return (<-r.failures).Error()
}

func TestEitherEndMayCloseItsHalfFirst(t *testing.T) {
	r, data := newRig(t), bytes.Repeat([]byte("0123456789"), 300_000)
	for first := range 2 {
		ends := r.connect()
		for _, from := range []int{first, 1 - first} {
			go func() { ends[from].Write(data); ends[from].CloseWrite() }()
			if got, err := io.ReadAll(ends[1-from]); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("end %d closes first: got %d of %d bytes from end %d: %v", first, len(got), len(data), from, err)
			}
		}
	}
}

func TestResetArrivesAndEndsNoOtherConnection(t *testing.T) {
	r := newRig(t)
	other := r.connect()
	for from := range 2 {
		ends := r.connect()
		reset(ends[from])
		if _, err := io.ReadAll(ends[1-from]); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after a reset by end %d, the other one got %v", from, err)
		}
	}
	other[0].Write([]byte{1})
	if _, err := other[1].Read(make([]byte, 1)); err != nil {
		t.Error(err)
	}
}

func TestEachConnectionChoosesAgain(t *testing.T) {
	r := newRig(t)
	r.task.Store("deaf")
	if got, want := r.refusal(), "task deaf: nothing listens on port 5432"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r.task.Store("up")
	r.connect()
}

func TestParseMapping(t *testing.T) {
	for text, want := range map[string]Mapping{
		"5432": {5432, 5432}, " 1:2/TCP ": {1, 2}, ":80": {0, 80}, "0:80": {0, 80},
		"": {}, "0": {}, "80:": {}, "65536": {}, "53/udp": {}, "0.0.0.0:80:80": {}, "db:80": {}, "80-81": {},
	} {
		if got, err := ParseMapping(text); got != want || (err != nil) != (want == Mapping{}) {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("8080:80/tcp")
	f.Add("\x00\x01a\x00\x00")
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := ParseMapping(text); err == nil && m.Remote == 0 {
			t.Errorf("%q has no port", text)
		}
		if receive(io.Discard, strings.NewReader(text)) == nil && !strings.Contains(text, "\x00\x00") {
			t.Errorf("%q has no last frame", text)
		}
	})
}
