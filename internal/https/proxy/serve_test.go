package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

func (r *rig) hasEnded() bool {
	synctest.Wait()
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

func TestStoppingInterruptsNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.apply(r.withWebSockets())
		one, two, socket := r.client(1), r.client(2), r.webSocket("/ws")
		expect(t, one.get("/")+two.get("/"), "200 a200 a")
		fresh := r.connectTLS(clientTLS(shop))
		r.stop()

		time.Sleep(9 * time.Second)
		expect(t, summary(ask(fresh, head("POST /"))), "200 a")
		time.Sleep(time.Minute)
		for _, c := range []client{one, two} {
			expect(t, c.post("/", "!"), "200 a!")
			synctest.Wait()
			expect(t, c.post("/", "!"), "error: "+net.ErrClosed.Error()) // it wants a new connection
		}
		time.Sleep(time.Hour)
		expect(t, pingPong(socket, socket), "ping")
		if r.hasEnded() {
			t.Error("Serve has returned with an open WebSocket")
		}
		socket.Close()
		time.Sleep(10 * time.Second)
		if !r.hasEnded() {
			t.Error("Serve has not returned")
		}
	})
}

func TestLingerEndsOnlyIdleConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.linger = 3 * time.Second
		r.route(r.replica("a", func(_ http.ResponseWriter, req *http.Request) {
			if req.Method == "POST" {
				time.Sleep(20 * time.Second)
			}
		}))
		expect(t, r.client(1).get("/")+r.client(2).get("/"), "200200")
		c := r.client(2)
		slow := later(func() string { return c.post("/", "") })
		synctest.Wait()
		r.stop()
		expect(t, <-slow, "200")
		time.Sleep(10 * time.Second)
		if !r.hasEnded() {
			t.Error("Serve has not returned")
		}
	})
}

func TestServeReportsAListenerThatFails(t *testing.T) {
	bad := pipenet.Listen()
	bad.Close()
	expect(t, fmt.Sprint(New(Options{}).Serve(t.Context(), []net.Listener{pipenet.Listen()}, []net.Listener{bad})),
		"accept on ")
}

// sameSocket returns a second listener for the socket of ln.
func sameSocket(ln net.Listener) net.Listener {
	f := must(ln.(*net.TCPListener).File())
	defer f.Close()
	return must(net.FileListener(f))
}

func TestSuccessorsTakeOverUnderLoad(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.saying("a"))
	r.apply(table)
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var transports []client
	var responded atomic.Int64
	for i := range 4 {
		c := r.client(1 + i%2)
		transports = append(transports, c)
		clients.Go(func() {
			for ctx.Err() == nil {
				// Go's client repeats a POST only if it was certainly not processed, as GOAWAY tells.
				expect(t, summary(c.RoundTrip(newRequest("POST", "/", strings.NewReader("!")))), "200 a!")
				responded.Add(1)
			}
		})
	}
	for range 3 {
		for before := responded.Load(); responded.Load() < before+20; {
			time.Sleep(time.Millisecond)
		}
		next := &rig{Proxy: New(Options{}), t: t}
		next.limits = r.limits
		next.apply(table)
		next.serve(sameSocket(r.plain), sameSocket(r.secure))
		r.stop()
		<-r.ended
		r = next
	}
	cancel()
	clients.Wait()
	for _, c := range transports {
		c.CloseIdleConnections()
	}
}

// A replica that writes more than its response must not answer another client's request with that.
func TestAConnectionThatTheReplicaHasUsedMeanwhileIsNotTaken(t *testing.T) {
	for _, meanwhile := range []string{"", "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n"} {
		r := onLoopback(t)
		first := make(chan net.Conn, 1)
		r.route(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
			if req.Method == "GET" {
				conn, _, _ := http.NewResponseController(w).Hijack()
				_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
				first <- conn
			}
		}))
		c := r.client(1)
		expect(t, c.get("/"), "204")
		conn := (<-first).(*net.TCPConn)
		_, _ = io.WriteString(conn, meanwhile)
		_ = conn.SetLinger(5) // Close then waits until the proxy's side has acknowledged
		conn.Close()
		expect(t, c.post("/", "order"), "200")
	}
}
