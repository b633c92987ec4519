package sockdiag

import (
	"io"
	"net"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// exchange is a connection of which a test plays both ends.
type exchange struct {
	*testing.T
	client, server net.Conn
}

func (e exchange) send(from, to net.Conn) {
	e.Helper()
	_, err := from.Write([]byte("data"))
	if err == nil {
		_, err = io.ReadFull(to, make([]byte, 4))
	}
	if err != nil {
		e.Fatal(err)
	}
}

func (e exchange) request() { e.send(e.client, e.server) }
func (e exchange) serve()   { e.request(); e.send(e.server, e.client) }
func (e exchange) close()   { e.client.Close(); e.server.Close() }

// respondAfterHangUp writes to a client that has left a while ago.
func (e exchange) respondAfterHangUp(delay time.Duration) {
	e.request()
	e.client.Close()
	time.Sleep(delay)
	_, _ = e.server.Write([]byte("data")) // the reset comes later
	e.server.Close()
}

func TestOnlyDataForAClientIsAResponse(t *testing.T) {
	need.Root(t, "ip")
	const server, client = "192.0.2.1", "192.0.2.2"
	for name, c := range map[string]struct {
		from, to       string
		outgoing       bool // the other end has the listener
		before, during func(exchange)
		want           bool
	}{
		"keep-alive":          {from: client, to: server, during: exchange.serve, want: true},
		"client closes first": {from: client, to: server, during: func(e exchange) { e.serve(); e.close() }, want: true},
		"server closes first": {from: client, to: server, want: true,
			during: func(e exchange) { e.serve(); e.server.Close(); e.client.Close() }},
		"IPv6": {from: "2001:db8::2", to: "2001:db8::1", during: func(e exchange) { e.serve(); e.close() }, want: true},
		"backlog of abandoned requests": {from: client, to: server, want: true,
			during: func(e exchange) { e.respondAfterHangUp(1100 * time.Millisecond) }},
		"canceled handler":    {from: client, to: server, during: func(e exchange) { e.respondAfterHangUp(0) }},
		"deadlock":            {from: client, to: server, during: exchange.request},
		"deadlock, closed":    {from: client, to: server, during: func(e exchange) { e.request(); e.close() }},
		"old response":        {from: client, to: server, before: exchange.serve, during: exchange.request},
		"old response closed": {from: client, to: server, before: exchange.serve, during: exchange.close},
		"greeting":            {from: client, to: server, during: func(e exchange) { e.send(e.server, e.client) }},
		"loopback":            {from: "127.0.0.2", to: "127.0.0.1", during: exchange.serve},
		"own address":         {from: server, to: server, during: exchange.serve},
		"outgoing":            {from: server, to: client, outgoing: true, during: exchange.serve},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runtime.LockOSThread() // the thread ends with the test
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				t.Fatal(err)
			}
			script := "ip link set lo up && ip addr add $0 dev lo && ip addr add $1 dev lo"
			if out, err := exec.Command("sh", "-c", script, server, client).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if net.ParseIP(c.to).To4() == nil {
				script = "ip addr add $0 dev lo nodad && ip addr add $1 dev lo nodad"
				if out, err := exec.Command("sh", "-c", script, c.from, c.to).CombinedOutput(); err != nil {
					t.Skipf("needs IPv6: %s", out)
				}
			}
			responded := func() bool {
				listener, err := net.Listen("tcp", net.JoinHostPort(c.to, "0"))
				if err != nil {
					t.Fatal(err)
				}
				defer listener.Close()
				e, dialer := exchange{T: t}, net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.from)}}
				if e.client, err = dialer.Dial("tcp", listener.Addr().String()); err != nil {
					t.Fatal(err)
				}
				if e.server, err = listener.Accept(); err != nil {
					t.Fatal(err)
				}
				defer e.close()
				if c.outgoing {
					listener.Close()
				}
				const ticks = 50 * time.Millisecond // the kernel's times are coarse
				if c.before != nil {
					c.before(e)
					time.Sleep(ticks)
				}
				end, err := WatchResponses(unix.Gettid())
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(ticks)
				c.during(e)
				time.Sleep(ticks) // it announces closed sockets in the background
				return end()
			}
			if c.want {
				wait.For(t, "a response is seen", responded)
			} else if responded() {
				t.Error("it counts as a response")
			}
		})
	}
}
