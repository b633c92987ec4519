package proxy

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

const shop = "shop.test"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// newCertificate returns a certificate that has signed itself.
func newCertificate(name string) Site {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return Site{
		Name:  name,
		Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}),
	}
}

// rig is a running proxy with its network: loopback, or pipes in virtual time.
type rig struct {
	*Proxy
	t             testing.TB
	certificate   Site
	plain, secure net.Listener
	stop          func()        // ends the context of Serve
	ended         chan struct{} // closed when Serve has returned

	mu    sync.Mutex
	pipes map[string]*pipenet.Listener // by address; nil on loopback
}

// withoutShortLimits is for the real clock. The tests of these limits run in virtual time.
func withoutShortLimits(l limits) limits {
	l.head, l.retryTimeout, l.dial, l.redial = wait.Limit, wait.Limit, wait.Limit, wait.Limit
	return l
}

// onLoopback starts a proxy on real sockets.
func onLoopback(t testing.TB) *rig {
	r := &rig{Proxy: New(Options{}), t: t}
	r.limits = withoutShortLimits(r.limits)
	r.serve(must(net.Listen("tcp", "127.0.0.1:0")), must(net.Listen("tcp", "127.0.0.1:0")))
	return r
}

// inVirtualTime runs a test of a proxy with its real limits.
func inVirtualTime(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(24 * time.Hour) }) // until the handlers of replicas have ended
		r := &rig{Proxy: New(Options{}), t: t, pipes: map[string]*pipenet.Listener{}}
		r.dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			r.mu.Lock()
			ln := r.pipes[address]
			r.mu.Unlock()
			if ln == nil {
				return nil, syscall.ECONNREFUSED
			}
			conn, err := ln.Dial(ctx, "", "")
			if err != nil {
				return nil, err
			}
			return likeTCP{conn}, nil
		}
		r.serve(pipenet.Listen(), pipenet.Listen())
		test(t, r)
	})
}

// likeTCP is a pipe that fails after its own Close as a socket does.
type likeTCP struct{ net.Conn }

func (c likeTCP) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.ErrClosedPipe {
		err = net.ErrClosed
	}
	return n, err
}

func (r *rig) serve(plain, secure net.Listener) {
	ctx, stop := context.WithCancel(context.Background())
	r.certificate, r.plain, r.secure, r.stop, r.ended = newCertificate(shop), plain, secure, stop, make(chan struct{})
	go func() {
		defer close(r.ended)
		if err := r.Serve(ctx, []net.Listener{plain}, []net.Listener{secure}); err != nil {
			r.t.Errorf("Serve: %v", err)
		}
	}()
	r.t.Cleanup(func() {
		if ctx.Err() == nil {
			r.linger = time.Millisecond // a client may not have closed all its connections
		}
		stop()
		<-r.ended
	})
}

// listen returns a replica whose connections nobody accepts yet. In virtual time it is like a machine without power.
func (r *rig) listen(task string) (Replica, net.Listener) {
	if r.pipes == nil {
		ln := must(net.Listen("tcp", "127.0.0.1:0"))
		r.t.Cleanup(func() { ln.Close() })
		return Replica{TaskID: task, Addr: netip.MustParseAddrPort(ln.Addr().String())}, ln
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	addr, ln := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(1+len(r.pipes))), pipenet.Listen()
	r.pipes[addr.String()] = ln
	return Replica{TaskID: task, Addr: addr}, ln
}

// refusing returns a replica that refuses connections, in virtual time.
func refusing(task string) Replica {
	return Replica{TaskID: task, Addr: netip.MustParseAddrPort("10.0.0.2:80")}
}

func (r *rig) replica(task string, handle http.HandlerFunc) Replica {
	replica, ln := r.listen(task)
	server := &http.Server{Handler: handle, ErrorLog: log.New(io.Discard, "", 0)}
	go func() { _ = server.Serve(ln) }()
	r.t.Cleanup(func() { server.Close() })
	return replica
}

// saying returns a replica that responds with its task and the request's body.
func (r *rig) saying(task string) Replica {
	return r.replica(task, func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		fmt.Fprintf(w, "%s%s", task, body)
	})
}

// raw returns a replica that reads the head of one request on each connection, writes response, and closes.
func (r *rig) raw(task, response string) Replica {
	return r.replica(task, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, response)
		conn.Close()
	})
}

func (r *rig) table(replicas ...Replica) Table {
	return Table{Routes: []Route{{Name: shop, ServiceID: "s", Replicas: replicas}}, Sites: []Site{r.certificate}}
}

func (r *rig) apply(t Table) {
	r.t.Helper()
	if err := r.Apply(t); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) route(replicas ...Replica) { r.apply(r.table(replicas...)) }

func dialTo(ln net.Listener) dialFunc {
	if pipe, ok := ln.(*pipenet.Listener); ok {
		return pipe.Dial
	}
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", ln.Addr().String())
	}
}

func clientTLS(name string) *tls.Config {
	return &tls.Config{ServerName: name, InsecureSkipVerify: true}
}

// connect returns a connection to the plain port.
func (r *rig) connect() net.Conn {
	conn := must(dialTo(r.plain)(context.Background(), "", ""))
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// connectTLS returns a connection to the secure port, before its handshake.
func (r *rig) connectTLS(config *tls.Config) *tls.Conn {
	conn := must(dialTo(r.secure)(context.Background(), "", ""))
	r.t.Cleanup(func() { conn.Close() })
	return tls.Client(conn, config)
}

// client speaks a major version of HTTP to the secure port.
type client struct {
	*http.Transport
	t testing.TB
}

func (r *rig) client(version int) client {
	c := client{&http.Transport{
		DialContext: dialTo(r.secure), TLSClientConfig: clientTLS(shop), Protocols: new(http.Protocols),
		DisableCompression: true, MaxIdleConnsPerHost: 100,
	}, r.t}
	c.Protocols.SetHTTP1(version == 1)
	c.Protocols.SetHTTP2(version == 2)
	r.t.Cleanup(c.CloseIdleConnections)
	return c
}

func bothVersions(t *testing.T, test func(t *testing.T, version int)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) { test(t, version) })
	}
}

func newRequest(method, path string, body io.Reader) *http.Request {
	return must(http.NewRequest(method, "https://"+shop+path, body))
}

// summary returns the status and the body, or the error.
func summary(resp *http.Response, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "error: " + err.Error()
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", resp.StatusCode, body))
}

func (c client) get(path string) string { return summary(c.RoundTrip(newRequest("GET", path, nil))) }

// post sends a body that the client cannot send twice.
func (c client) post(path, body string) string {
	req := newRequest("POST", path, strings.NewReader(body))
	req.GetBody = nil
	return summary(c.RoundTrip(req))
}

// ask writes a request as it is, and reads the head of the response.
func ask(conn net.Conn, request string) (*http.Response, error) {
	go func() { _, _ = io.WriteString(conn, request) }() // the response shows what has arrived
	return http.ReadResponse(bufio.NewReader(conn), nil)
}

// head returns the head of a request for the shop.
func head(methodAndPath string, headers ...string) string {
	lines := append([]string{methodAndPath + " HTTP/1.1", "Host: " + shop}, headers...)
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}

// later runs f in a goroutine.
func later(f func() string) <-chan string {
	result := make(chan string, 1)
	go func() { result <- f() }()
	return result
}

// expect checks the beginning of a result.
func expect(t testing.TB, got, want string) {
	t.Helper()
	if !strings.HasPrefix(got, want) {
		t.Errorf("got %.200q, want %.200q", got, want)
	}
}
