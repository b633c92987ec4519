package lb

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// memoryBackend is a backend in virtual time.
type memoryBackend struct {
	*pipenet.Listener
	silent atomic.Bool // attempts to connect get no response
}

func serveInMemory(t *testing.T, handle http.HandlerFunc) *memoryBackend {
	be := &memoryBackend{Listener: pipenet.Listen()}
	server := &http.Server{Handler: handle}
	go func() { _ = server.Serve(be) }()
	t.Cleanup(func() { server.Close() })
	return be
}

// startInMemory runs a Balancer in virtual time, with the default limits. Its first request goes to the first backend.
func startInMemory(t *testing.T, cfg Config, backends ...*memoryBackend) (*Balancer, *http.Client) {
	var list Static
	byAddress := map[string]*memoryBackend{}
	for i, be := range backends {
		list = append(list, fmt.Sprintf("127.0.0.%d:80", i+1))
		byAddress[list[i]] = be
	}
	front := pipenet.Listen()
	cfg.Mode, cfg.Policy, cfg.Listener, cfg.Source, cfg.Grace = HTTP, RoundRobin, front, list, -1
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if byAddress[address].silent.Load() {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return byAddress[address].Dial(ctx, network, address)
	}
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- b.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	synctest.Wait()
	return b, &http.Client{Transport: &http.Transport{DialContext: front.Dial}, Timeout: time.Hour}
}

func sayGood(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "good") }

func sayNothing(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestHTTPFirstByteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 50 * time.Millisecond
		b, c := startInMemory(t, Config{FirstByteTimeout: limit}, serveInMemory(t, sayNothing), serveInMemory(t, sayGood))
		began := time.Now()
		if status, body := request(t, c, "GET", "http://lb/", ""); status != 200 || body != "good" {
			t.Errorf("got %d %q", status, body)
		}
		if took := time.Since(began); took != limit {
			t.Errorf("the answer took %s, want %s", took, limit)
		}
		if slow := b.Stats().Backends[0]; slow.Total != 1 || slow.State != "up" {
			t.Errorf("the slow backend got %d requests, and is %s", slow.Total, slow.State)
		}
	})
}

// A response that has begun is not interrupted, even if it takes long or its backend is marked down.
func TestHTTPStartedResponseIsNotInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goOn := make(chan struct{})
		server := serveInMemory(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "first ")
			w.(http.Flusher).Flush()
			<-goOn
			fmt.Fprint(w, "second")
		})
		b, c := startInMemory(t, Config{FirstByteTimeout: time.Second}, server)
		resp, err := c.Get("http://lb/")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := io.ReadFull(resp.Body, make([]byte, 6)); err != nil { // the first part is passed on at once
			t.Fatal(err)
		}
		server.Close()
		time.Sleep(10 * time.Second)
		if got := b.Stats().Backends[0].State; got != "down" {
			t.Errorf("the backend is %s", got)
		}
		close(goOn)
		if rest, err := io.ReadAll(resp.Body); err != nil || string(rest) != "second" {
			t.Errorf("rest %q, %v", rest, err)
		}
	})
}

// A machine loses power with a request, just after a check. The next check and its repetition time out.
func TestHTTPRequestLeavesASilentBackendWithinTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dead *memoryBackend
		dead = serveInMemory(t, func(w http.ResponseWriter, r *http.Request) {
			dead.silent.Store(true)
			sayNothing(w, r)
		})
		b, c := startInMemory(t, Config{}, dead, serveInMemory(t, sayGood))
		began := time.Now()
		if status, body := request(t, c, "GET", "http://lb/", ""); status != 200 || body != "good" {
			t.Errorf("got %d %q", status, body)
		}
		if took, resent := time.Since(began), b.Stats().Resent; took > 2*time.Second || resent != 1 {
			t.Errorf("the answer took %s, and the request was sent again %d times", took, resent)
		}
	})
}
