package lb

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// ask connects without sending anything, and returns the name of the backend.
func ask(address string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	// ENOTCONN means that a reset has arrived already. The read reports it.
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil && !errors.Is(err, syscall.ENOTCONN) {
		return "", err
	}
	name, err := io.ReadAll(conn)
	return string(name), err
}

func TestTCPSpreads(t *testing.T) {
	a, b, c := namedServer(t, "a"), namedServer(t, "b"), namedServer(t, "c")
	balancer, address, _ := start(t, Config{Source: Static{a.address(), b.address(), c.address()}, Policy: RoundRobin})
	counts := map[string]int{}
	for range 30 {
		name, err := ask(address)
		if err != nil {
			t.Fatal(err)
		}
		counts[name]++
	}
	if counts["a"] != 10 || counts["b"] != 10 || counts["c"] != 10 {
		t.Errorf("answers: %v; want 10 each", counts)
	}
	wait.For(t, "all connections are over", func() bool { return balancer.Stats().Active == 0 })
	s := balancer.Stats()
	if s.Clients != 30 || s.TurnedAway != 0 || s.Backends[0].Total != 10 || s.Backends[0].Received != 10 {
		t.Errorf("stats: %+v", s)
	}
}

// One of three backends refuses connections, and one does not respond. No client notices.
func TestTCPClientsDoNotNoticeDeadBackends(t *testing.T) {
	alive := namedServer(t, "alive")
	hole := blackHole(t)
	b, address, _ := start(t, Config{
		Source: Static{
			refusing(t),
			hole,
			alive.address(),
		}, DialTimeout: 100 * time.Millisecond, Check: Check{Interval: time.Hour}, Dial: onlyTimesOut(hole),
	})
	var clients sync.WaitGroup
	for range 50 {
		clients.Go(func() {
			if name, err := ask(address); err != nil || name != "alive" {
				t.Errorf("got %q, %v", name, err)
			}
		})
	}
	clients.Wait()
	if got := stateOf(b, hole); got != "down" {
		t.Errorf("the black hole is %s", got)
	}
	before := b.Stats().Backends
	for range 50 { // the state of both is known now
		if name, err := ask(address); err != nil || name != "alive" {
			t.Errorf("got %q, %v", name, err)
		}
	}
	for i, be := range b.Stats().Backends[:2] {
		if n := be.Total - before[i].Total; n > 0 {
			t.Errorf("%d clients were sent to %s, which is down", n, be.Address)
		}
	}
}

// If all backends are down, the client gets a reset, not an empty response. As soon as a backend is up, it is used.
func TestTCPAllDown(t *testing.T) {
	dead := refusing(t)
	b, address, _ := start(t, Config{Source: Static{dead}, Patience: 100 * time.Millisecond})
	if name, err := ask(address); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %q, %v; want a reset", name, err)
	}
	wait.For(t, "a client turned away is counted", func() bool { return b.Stats().TurnedAway == 1 })
	alive := namedServer(t, "alive")
	if err := b.SetBackends([]string{dead, alive.address()}); err != nil {
		t.Fatal(err)
	}
	if name, err := ask(address); err != nil || name != "alive" {
		t.Errorf("got %q, %v", name, err)
	}
}

func TestTCPHalfClose(t *testing.T) {
	// The backend responds when its client has closed the sending side.
	sum := serveTCP(t, func(conn *net.TCPConn) {
		all, _ := io.ReadAll(conn)
		fmt.Fprintf(conn, "%x", sha256.Sum256(all))
	})
	_, address, _ := start(t, Config{Source: Static{sum.address()}})
	body := bytes.Repeat([]byte("miniswarm"), 1<<20)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(body); err != nil {
		t.Fatal(err)
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(conn)
	if want := fmt.Sprintf("%x", sha256.Sum256(body)); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
}

// A reset is passed on in both directions.
func TestTCPResets(t *testing.T) {
	t.Run("backend", func(t *testing.T) {
		server := serveTCP(t, func(conn *net.TCPConn) {
			_, _ = conn.Read(make([]byte, 1))
			_ = conn.SetLinger(0)
		})
		_, address, _ := start(t, Config{Source: Static{server.address()}})
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "x")
		if n, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("client got %d bytes, %v; want a reset", n, err)
		}
	})
	t.Run("client", func(t *testing.T) {
		got := make(chan error, 1)
		server := serveTCP(t, func(conn *net.TCPConn) {
			_, _ = conn.Write([]byte("x"))
			_, err := conn.Read(make([]byte, 1))
			got <- err
		})
		_, address, _ := start(t, Config{Source: Static{server.address()}, Check: Check{Interval: time.Hour}})
		<-got // the check's connection
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		reset(conn)
		if err := <-got; !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("backend got %v; want a reset", err)
		}
	})
}

// A backend responds before it has read the whole upload, and closes the connection. The client still gets the
// response.
func TestTCPResponseBeforeReset(t *testing.T) {
	words := strings.Repeat("too large ", 3000) // less than one TCP window: a reset discards what is not sent yet
	server := serveTCP(t, func(conn *net.TCPConn) {
		_, _ = conn.Read(make([]byte, 1024))
		_, _ = io.WriteString(conn, words)
		// Closing with unread data makes the kernel send a reset.
	})
	_, address, _ := start(t, Config{Source: Static{server.address()}})
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(make([]byte, 64<<10)); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(conn)
	if string(got) != words {
		t.Errorf("got %d bytes, %v; want all %d", len(got), err, len(words))
	}
}

// Idle connections stay open, even if their backend is marked down.
func TestTCPIdleConnectionsStay(t *testing.T) {
	server := namedServer(t, "a")
	b, address, _ := start(t, Config{Source: Static{server.address()}, Check: Check{Interval: 10 * time.Millisecond}})
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	server.Close() // it accepts no more, but serves what it has
	wait.For(t, "the backend is down", func() bool { return stateOf(b, server.address()) == "down" })
	if err := b.SetBackends(nil); err != nil {
		t.Fatal(err)
	}
	echo := make([]byte, 5)
	fmt.Fprint(conn, "still")
	if _, err := io.ReadFull(conn, echo); err != nil || string(echo) != "still" {
		t.Errorf("got %q, %v", echo, err)
	}
}

func TestTCPDrain(t *testing.T) {
	server := namedServer(t, "a")
	_, address, stop := start(t, Config{Source: Static{server.address()}, Grace: time.Hour})
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- stop() }()
	wait.For(t, "it accepts no more", func() bool {
		late, err := net.Dial("tcp", address)
		if err == nil {
			late.Close()
		}
		return err != nil
	})
	echo := make([]byte, 5)
	fmt.Fprint(conn, "still")
	if _, err := io.ReadFull(conn, echo); err != nil || string(echo) != "still" {
		t.Errorf("while draining: %q, %v", echo, err)
	}
	select {
	case err := <-ended:
		t.Fatalf("it ended with a connection under way: %v", err)
	default:
	}
	conn.Close()
	if err := <-ended; err != nil { // long before the grace period ends
		t.Errorf("Run = %v", err)
	}
}

func TestTCPGraceEnds(t *testing.T) {
	server := namedServer(t, "a")
	_, address, stop := start(t, Config{Source: Static{server.address()}, Grace: 50 * time.Millisecond})
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := stop(); err != nil {
		t.Errorf("Run: %v", err)
	}
	if n, err := conn.Read(make([]byte, 1)); err == nil {
		t.Errorf("read %d bytes after the grace", n)
	}
}

// A server stops while clients connect, and returns on the same port. No client notices.
func TestTCPServerRestartsUnderLoad(t *testing.T) {
	steady, restarting := namedServer(t, "steady"), namedServer(t, "restarting")
	b, address, _ := start(t, Config{
		Source: Static{steady.address(), restarting.address()}, Check: Check{Interval: 20 * time.Millisecond},
	})
	wait.For(t, "both are up", func() bool {
		return stateOf(b, steady.address()) == "up" && stateOf(b, restarting.address()) == "up"
	})
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var asked, again atomic.Int64
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				name, err := ask(address)
				// The kernel resets connections in the queue of a listener that is closed. In TCP mode nothing can
				// prevent that.
				if errors.Is(err, syscall.ECONNRESET) && name == "" {
					again.Add(1)
					continue
				}
				if err != nil || name != "steady" && name != "restarting" {
					t.Errorf("got %q, %v", name, err)
					return
				}
				asked.Add(1)
			}
		})
	}
	wait.For(t, "clients are served", func() bool { return asked.Load() > 100 })
	restarting.Close()
	wait.For(t, "the backend is down", func() bool { return stateOf(b, restarting.address()) == "down" })
	before := asked.Load()
	wait.For(t, "clients are served by the other", func() bool { return asked.Load() > before+100 })
	ln, err := net.Listen("tcp", restarting.address())
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	wait.For(t, "the backend is up again", func() bool { return stateOf(b, restarting.address()) == "up" })
	ln.Close()
	cancel()
	clients.Wait()
	t.Logf("%d served, %d met the queue of the closing listener", asked.Load(), again.Load())
}

// badSource fails at once.
type badSource struct{}

func (badSource) Follow(context.Context, func([]string) error) error {
	return errors.New("not a manager any more")
}

func TestRunFails(t *testing.T) {
	_, err := New(Config{Listen: "127.0.0.1:0", Source: Static{"vm1"}})
	if fmt.Sprint(err) != `invalid --to: backend "vm1" is not an address such as vm1:80` {
		t.Errorf("New = %v", err)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for want, cfg := range map[string]Config{
		"address already in use; stop the program":            {Listen: taken.Addr().String()},
		"follow the list of backends: not a manager any more": {Listen: "127.0.0.1:0", Source: badSource{}},
	} {
		for _, mode := range []Mode{TCP, HTTP} {
			cfg.Mode = mode
			b, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: Run = %v; want %q", mode, err, want)
			}
			if err := b.Run(t.Context()); err == nil {
				t.Error("it runs twice")
			}
		}
	}
}

// After a thousand clients, no connection is left.
func TestTCPLeavesNothingBehind(t *testing.T) {
	server := namedServer(t, "a")
	b, address, _ := start(t, Config{Source: Static{server.address(), refusing(t)}})
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() {
			for range 100 {
				if _, err := ask(address); err != nil {
					t.Error(err)
				}
			}
		})
	}
	clients.Wait()
	wait.For(t, "all is released", func() bool {
		s := b.Stats()
		return s.Active == 0 && s.Backends[0].Active == 0 && s.Backends[1].Active == 0
	})
	for _, be := range b.pool.list() {
		be.mu.Lock()
		if len(be.conns) != 0 {
			t.Errorf("%s: %d connections are still remembered", be.address, len(be.conns))
		}
		be.mu.Unlock()
	}
}
