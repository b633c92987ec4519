package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/lb"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

const uvicornApp = `
async def app(scope, receive, send):
    body = (await receive())["body"]
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": body})
`

// startUvicorn returns the address of a uvicorn that closes idle connections after 2 s.
func startUvicorn(t *testing.T) string {
	const python = "/usr/bin/python3" // the one that has Debian's packages
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "app.py"), []byte(uvicornApp), 0o600); err != nil {
		t.Fatal(err)
	}
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	socket := must(ln.(*net.TCPListener).File())
	defer socket.Close()
	cmd := exec.CommandContext(t.Context(), python, "-m", "uvicorn", "app:app", "--fd", "3", "--lifespan", "off",
		"--timeout-keep-alive", "2", "--log-level", "error")
	cmd.Dir, cmd.ExtraFiles, cmd.Stderr = dir, []*os.File{socket}, t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it was killed
	return ln.Addr().String()
}

// slowToClose relays connections to a server. When the server closes one, that news stays on its way until the client
// sends again, as it can on any network. ended gets a value when a connection has ended after a response.
func slowToClose(t *testing.T, server string) (addr netip.AddrPort, ended <-chan struct{}) {
	ln, end := must(net.Listen("tcp", "127.0.0.1:0")), make(chan struct{}, 10)
	t.Cleanup(func() { ln.Close() })
	relay := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		defer far.Close()
		go func() {
			if n, _ := io.Copy(near, far); n > 0 {
				far.Close()
				end <- struct{}{}
			}
		}()
		for buf := make([]byte, 4096); ; {
			n, err := near.Read(buf)
			if err != nil {
				return
			}
			if _, err := far.Write(buf[:n]); err != nil {
				return
			}
		}
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go relay(conn)
		}
	}()
	return netip.MustParseAddrPort(ln.Addr().String()), end
}

func TestPostsJustWhenUvicornClosesAnIdleConnection(t *testing.T) {
	if os.Getenv("MINISWARM_LAB") == "" {
		t.Skip("needs python3-uvicorn; set MINISWARM_LAB=1")
	}
	t.Parallel()
	uvicorn := startUvicorn(t)
	var both sync.WaitGroup
	try := func(name string, post func() string, ended <-chan struct{}) {
		both.Go(func() {
			got := post()
			if got == "200 order" {
				<-ended
				got = post()
			}
			if got != "200 order" {
				t.Errorf("%s: got %q (scripts/setup.sh test-all installs python3-uvicorn)", name, got)
			}
		})
	}

	r := onLoopback(t)
	addr, ended := slowToClose(t, uvicorn)
	r.route(Replica{TaskID: "a", Addr: addr})
	c := r.client(1)
	try("proxy", func() string { return c.post("/", "order") }, ended)

	addr, ended = slowToClose(t, uvicorn)
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	balancer := must(lb.New(lb.Config{
		Mode: lb.HTTP, Listener: ln, Source: lb.Static{addr.String()}, Grace: -1,
		DialTimeout: wait.Limit, Check: lb.Check{Timeout: wait.Limit},
	}))
	ctx, stop := context.WithCancel(t.Context())
	ran := make(chan error)
	go func() { ran <- balancer.Run(ctx) }()
	try("lb", func() string {
		return summary(http.Post("http://"+ln.Addr().String(), "text/plain", strings.NewReader("order")))
	}, ended)
	both.Wait()
	stop()
	if err := <-ran; err != nil {
		t.Error(err)
	}
}
