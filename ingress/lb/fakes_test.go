package lb

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/lab/claim"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestMain(m *testing.M) {
	if os.Getenv(inNamespace) != "" {
		os.Exit(m.Run()) // without a leak check: clients without power never close their connections
	}
	goleak.VerifyTestMain(m)
}

// inNamespace is the environment variable with the test for which this process was started in its own network
// namespace.
const inNamespace = "LB_TEST_IN_NAMESPACE"

// start runs a Balancer on a free loopback port until the test ends. stop ends it earlier and returns the result of
// Run.
func start(t testing.TB, cfg Config) (b *Balancer, address string, stop func() error) {
	t.Helper()
	cfg.Listen = claim.Addr(t).String()
	if os.Getenv(inNamespace) == "" {
		// A test sets the limits that it wants to reach. Those in a namespace wait for real timeouts.
		cfg.DialTimeout = cmp.Or(cfg.DialTimeout, wait.Limit)
		cfg.Check.Timeout = cmp.Or(cfg.Check.Timeout, wait.Limit)
	}
	cfg.Patience = cmp.Or(cfg.Patience, wait.Limit)
	if cfg.Grace == 0 {
		cfg.Grace = -1 // the default in these tests
	}
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- b.Run(ctx) }()
	select {
	case <-b.Ready():
	case err := <-ended:
		t.Fatalf("Run: %v", err)
	}
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	if list, ok := cfg.Source.(Static); ok {
		wait.For(t, "the backends are known", func() bool { return len(b.pool.list()) == len(list) })
	}
	return b, b.Addr().String(), stop
}

// tcpServer is a backend on loopback. Close closes only its listener.
type tcpServer struct {
	net.Listener
	conns sync.WaitGroup
}

// serveTCP runs handle for every connection, which handle need not close.
func serveTCP(t *testing.T, handle func(conn *net.TCPConn)) *tcpServer {
	t.Helper()
	ln, err := net.Listen("tcp", claim.Addr(t).String())
	if err != nil {
		t.Fatal(err)
	}
	s := &tcpServer{Listener: ln}
	s.conns.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			s.conns.Go(func() {
				defer conn.Close()
				handle(conn.(*net.TCPConn))
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		s.conns.Wait()
	})
	return s
}

func (s *tcpServer) address() string { return s.Listener.Addr().String() }

// namedServer responds to every connection with its name, then echoes.
func namedServer(t *testing.T, name string) *tcpServer {
	return serveTCP(t, func(conn *net.TCPConn) {
		_, _ = io.WriteString(conn, name)
		_, _ = io.Copy(conn, conn)
	})
}

// refusing returns an address that refuses connections.
func refusing(t *testing.T) string {
	t.Helper()
	return claim.Addr(t).String()
}

// blackHole returns an address that does not respond, like a machine without power. It belongs to a listener whose
// queue is full, so the kernel drops further connection attempts.
func blackHole(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	raw, err := ln.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	control := func(call func(fd int) error) (err error) {
		failed := raw.Control(func(fd uintptr) { err = call(int(fd)) })
		return cmp.Or(failed, err)
	}
	if err := control(func(fd int) error { return unix.Listen(fd, 0) }); err != nil { // the queue has one place
		t.Fatal(err)
	}
	conn, err := net.DialTimeout("tcp", ln.Addr().String(), wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	wait.Until(t, func() error {
		return control(func(fd int) error {
			if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0); n != 1 {
				return cmp.Or(err, errors.New("the listener's queue is empty"))
			}
			return nil
		})
	})
	return ln.Addr().String()
}

// onlyTimesOut returns a dial function for which time limits count only for one address.
func onlyTimesOut(hole string) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != hole {
			ctx = context.WithoutCancel(ctx)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}
