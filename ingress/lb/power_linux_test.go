package lb

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// In these tests backends lose power: from one moment on, all their packets are dropped. They need root and nft.
// Each test starts the test binary again in a network namespace of its own.

// inOwnNetwork runs the calling test again in a new network namespace. It returns true there, and false to the
// original caller, which must return.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	if os.Getenv(inNamespace) == t.Name() {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			t.Fatal(err)
		}
		if err := netlink.LinkSetUp(lo); err != nil {
			t.Fatal(err)
		}
		return true
	}
	need.Root(t, "nft")
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=8m")
	cmd.Env = append(os.Environ(), inNamespace+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("in its own network:\n%s", out)
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// pullCord drops all packets from and to an address.
func pullCord(t *testing.T, ip string) {
	t.Helper()
	nft := exec.Command("nft", "-f", "-")
	nft.Stdin = strings.NewReader(fmt.Sprintf(`table ip cord {
		chain input { type filter hook input priority 0; ip saddr %[1]s drop; ip daddr %[1]s drop; }
	}`, ip))
	if out, err := nft.CombinedOutput(); err != nil {
		t.Fatalf("nft (apt-get install nftables): %v: %s", err, out)
	}
}

// listenAt listens on port 80 of an address of loopback.
func listenAt(t *testing.T, ip string) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", ip+":80")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// In HTTP mode no request fails when a backend's machine loses power.
func TestHTTPBackendLosesPower(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	ips := []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}
	var list Static
	var dying atomic.Bool // the first backend keeps its requests, so that it has one when it loses power
	var kept atomic.Int64
	for _, ip := range ips {
		ln := listenAt(t, ip)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if ip == ips[0] && dying.Load() {
				kept.Add(1)
				defer kept.Add(-1)
				<-r.Context().Done()
			}
			time.Sleep(5 * time.Millisecond)
			fmt.Fprint(w, ip)
		})}
		go func() { _ = server.Serve(ln) }()
		defer server.Close()
		list = append(list, ln.Addr().String())
	}
	b, address, _ := start(t, Config{Mode: HTTP, Source: list})
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var responded, elsewhere atomic.Int64
	for i := range 20 {
		c := client(t)
		c.Transport.(*http.Transport).DisableKeepAlives = i%2 == 0
		clients.Go(func() {
			for ctx.Err() == nil {
				status, body, err := fetch(context.WithoutCancel(ctx), c, "GET", "http://"+address+"/", "")
				if err != nil || status != 200 {
					t.Errorf("lost a request: %d %q, %v", status, body, err)
				}
				if body != ips[0] {
					elsewhere.Add(1)
				}
				responded.Add(1)
			}
		})
	}
	wait.For(t, "clients are served", func() bool { return responded.Load() > 500 })
	dying.Store(true)
	wait.For(t, "a request is at the first backend", func() bool { return kept.Load() > 0 })
	pullCord(t, ips[0])
	wait.For(t, "the death is known", func() bool { return stateOf(b, list[0]) == "down" })
	at := elsewhere.Load()
	wait.For(t, "clients are served by others", func() bool { return elsewhere.Load() > at+500 })
	cancel()
	clients.Wait()
	if b.Stats().Resent == 0 {
		t.Errorf("none of %d requests was sent again", responded.Load())
	}
}

// In TCP mode, connections to a machine without power end. Idle ones end because of keep-alive probes, and others
// because sent data is not acknowledged.
func TestTCPBackendLosesPower(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	ln := listenAt(t, "127.0.0.11")
	defer ln.Close()
	var conns sync.WaitGroup
	conns.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			conns.Go(func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn)
			})
		}
	})
	_, address, _ := start(t, Config{Source: Static{ln.Addr().String()}})

	open := func() (net.Conn, *bufio.Reader) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(wait.Limit))
		reader := bufio.NewReader(conn)
		fmt.Fprintln(conn, "hello")
		if line, err := reader.ReadString('\n'); err != nil || line != "hello\n" {
			t.Fatalf("echo %q, %v", line, err)
		}
		return conn, reader
	}
	waiting, waitingReader := open()
	defer waiting.Close()
	sending, sendingReader := open()
	defer sending.Close()

	pullCord(t, "127.0.0.11")
	fmt.Fprintln(sending, "is anybody there?")
	var readers sync.WaitGroup
	for name, reader := range map[string]*bufio.Reader{"waiting": waitingReader, "sending": sendingReader} {
		readers.Go(func() {
			if _, err := reader.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%s: %v; want a reset", name, err)
			}
		})
	}
	readers.Wait()
	ln.Close()
}

// The kernel decides when such connections end. It is told to take seconds, and not its usual minutes.
func TestTheKernelGivesUpOnABackendWithinSeconds(t *testing.T) {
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
	server.Close()
	wait.For(t, "the backend is down", func() bool { return stateOf(b, server.address()) == "down" })
	be := b.pool.list()[0]
	be.mu.Lock()
	conns := slices.Collect(maps.Keys(be.conns))
	be.mu.Unlock()
	if len(conns) != 1 {
		t.Fatalf("the backend has %d connections", len(conns))
	}
	raw, err := conns[0].(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	option := func(name int) (value int) {
		failed := raw.Control(func(fd uintptr) { value, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, name) })
		if failed != nil || err != nil {
			t.Fatal(failed, err)
		}
		return value
	}
	if s := option(unix.TCP_KEEPIDLE) + option(unix.TCP_KEEPCNT)*option(unix.TCP_KEEPINTVL); s > 4 {
		t.Errorf("an idle connection ends after %d s without an answer", s)
	}
	if ms := option(unix.TCP_USER_TIMEOUT); ms != 1000 {
		t.Errorf("data may stay unacknowledged for %d ms", ms)
	}
}
