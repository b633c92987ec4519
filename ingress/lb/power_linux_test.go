package lb

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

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
	if os.Getuid() != 0 {
		t.Skip("needs root, for a network namespace of its own")
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=2m")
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

// In HTTP mode no request fails when a backend's machine loses power, and none takes long.
func TestHTTPBackendLosesPower(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	ips := []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}
	var list Static
	for _, ip := range ips {
		ln := listenAt(t, ip)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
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
	var answered, slowest, elsewhere atomic.Int64
	for i := range 20 {
		c := client(t)
		c.Transport.(*http.Transport).DisableKeepAlives = i%2 == 0
		clients.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				status, body, err := fetch(context.WithoutCancel(ctx), c, "GET", "http://"+address+"/", "")
				if err != nil || status != 200 {
					t.Errorf("lost a request: %d %q, %v", status, body, err)
				}
				if body != ips[0] {
					elsewhere.Add(1)
				}
				answered.Add(1)
				for took := time.Since(began).Microseconds(); ; {
					most := slowest.Load()
					if took <= most || slowest.CompareAndSwap(most, took) {
						break
					}
				}
			}
		})
	}
	wait.For(t, "clients are served", func() bool { return answered.Load() > 500 })
	before := time.Duration(slowest.Load()) * time.Microsecond
	pullCord(t, ips[0])
	pulled := time.Now()
	wait.For(t, "the death is known", func() bool { return stateOf(b, list[0]) == "down" })
	known := time.Since(pulled)
	at := elsewhere.Load()
	wait.For(t, "clients are served by others", func() bool { return elsewhere.Load() > at+500 })
	cancel()
	clients.Wait()
	after := time.Duration(slowest.Load()) * time.Microsecond
	s := b.Stats()
	t.Logf("%d answered, %d sent again; death known after %v; slowest request %v before, %v with the death in it",
		answered.Load(), s.Resent, known, before, after)
	if limit := 3*time.Second + 10*before; s.Resent == 0 || after > limit {
		t.Errorf("%d sent again, slowest %v; want some, and at most %v", s.Resent, after, limit)
	}
}

// In TCP mode, connections to a machine without power end within seconds. Idle ones end because of keep-alive
// probes, and others because sent data is not acknowledged.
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
	pulled := time.Now()
	fmt.Fprintln(sending, "is anybody there?")
	var readers sync.WaitGroup
	for name, reader := range map[string]*bufio.Reader{"waiting": waitingReader, "sending": sendingReader} {
		readers.Go(func() {
			_, err := reader.ReadByte()
			took := time.Since(pulled)
			t.Logf("%s: %v after %v", name, err, took)
			if !errors.Is(err, syscall.ECONNRESET) || took > 8*time.Second {
				t.Errorf("%s: %v after %v; want a reset within seconds", name, err, took)
			}
		})
	}
	readers.Wait()
	ln.Close()
}
