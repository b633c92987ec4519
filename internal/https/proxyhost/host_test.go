package proxyhost

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// machine has real proxies, which are the test's binary, and one daemon after the other.
type machine struct {
	*testing.T
	*Host
	cfg         Config
	stop        func()
	certificate protocol.Site
	roots       *x509.CertPool
	memory      atomic.Int64 // of the node
}

// No new seeds: the address is random only so that parallel runs do not collide.
func newMachine(t *testing.T) *machine {
	t.Parallel()
	dir, err := os.MkdirTemp("", "proxy") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	// Outgoing connections get neither this address nor these ports.
	addr := netip.AddrFrom4([4]byte{127, byte(1 + rand.N(250)), byte(rand.N(256)), byte(1 + rand.N(250))})
	m := &machine{T: t, roots: x509.NewCertPool(), cfg: Config{
		Dir: filepath.Join(dir, "proxy"), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), tick: time.Minute,
		plain:  []netip.AddrPort{netip.AddrPortFrom(addr, 19080)},
		secure: []netip.AddrPort{netip.AddrPortFrom(addr, 19443)},
	}}
	source := httptest.NewTLSServer(nil)
	defer source.Close()
	key, _ := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	m.roots.AddCert(source.Certificate())
	m.certificate = protocol.Site{
		Name:  "example.com",
		Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw}),
		Key:   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
	t.Cleanup(func() {
		m.stop()
		if err := errors.Join(m.Remove(context.Background()), os.Remove(dir)); err != nil {
			t.Error(err)
		}
	})
	return m
}

// startDaemon ends the daemon that runs, and starts one of a binary.
func (m *machine) startDaemon(binary string) {
	if m.stop != nil {
		m.stop()
	}
	m.cfg.binary = binary
	h := New(m.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = h.Run(ctx, m.memory.Load) })
	m.Host, m.stop = h, func() { cancel(); running.Wait() }
}

func (m *machine) sendCertificates(s protocol.Sites) { m.UpdateSites(&s, nil) }

// check returns the response to a check.
func (m *machine) check(n uint64) protocol.ProxyStatus {
	response := make(chan protocol.ProxyStatus)
	m.UpdateSites(&protocol.Sites{Check: n}, func(st protocol.ProxyStatus) { response <- st })
	return <-response
}

// route returns when the services are acknowledged.
func (m *machine) route(services ...protocol.MeshService) {
	done := make(chan struct{})
	m.SetServices(services, func() { close(done) })
	<-done
}

// serve gives the daemon a certificate and a replica that responds with its name.
func (m *machine) serve(name string) {
	m.sendCertificates(protocol.Sites{Complete: true, Put: []protocol.Site{m.certificate}})
	m.route(m.service(name))
}

// service returns a service with one replica. A request for /hold gets the head of a response that never ends.
func (m *machine) service(name string) protocol.MeshService {
	replica := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fmt.Fprint(w, name); r.URL.Path == "/hold" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}))
	m.Cleanup(func() { replica.CloseClientConnections(); replica.Close() })
	at := netip.MustParseAddrPort(replica.Listener.Addr().String())
	return protocol.MeshService{
		ServiceID: "s", Domains: []cluster.Domain{{Name: "example.com"}},
		Backends: []protocol.Backend{{TaskID: name, NodeID: "n", Addr: at.Addr().String(), ExposedPort: at.Port()}},
	}
}

// client returns a client with connections of its own.
func (m *machine) client(http2 bool) *http.Client {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, m.cfg.secure[0].String())
		},
		TLSClientConfig: &tls.Config{RootCAs: m.roots}, ForceAttemptHTTP2: http2,
	}
	return &http.Client{Transport: transport}
}

func post(c *http.Client) (string, error) {
	// Go's client repeats a POST only if it was certainly not processed, as a GOAWAY that crosses it tells.
	resp, err := c.Post("https://example.com/", "text/plain", strings.NewReader("order"))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// expect sends one request over a new connection.
func (m *machine) expect(replica string) {
	m.Helper()
	c := m.client(false)
	defer c.CloseIdleConnections()
	if got, err := post(c); got != replica {
		m.Errorf("the answer is %q, %v; want %s", got, err, replica)
	}
}

func (m *machine) hold(c *http.Client) io.ReadCloser {
	resp, err := c.Get("https://example.com/hold")
	if err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

func (m *machine) await(what string, ok func(Status) bool) Status {
	m.Helper()
	var st Status
	wait.For(m, what, func() bool { st = m.Status(); return ok(st) }, func() any { return st })
	return st
}

func (m *machine) awaitOther(pid int) int {
	m.Helper()
	return m.await("another proxy runs", func(st Status) bool { return st.PID != 0 && st.PID != pid }).PID
}

func (m *machine) expectNothing() {
	m.Helper()
	if _, err := os.Stat(m.cfg.Dir); err == nil {
		m.Error("the directory exists")
	}
	// While another test starts a process, that has copies of all sockets.
	m.await("connections are refused", func(Status) bool {
		_, err := post(m.client(false))
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}

func TestOpenRequestsAreToldBeforeTheAcknowledgement(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	service := m.service("a")
	m.sendCertificates(protocol.Sites{Complete: true, Put: []protocol.Site{m.certificate}})
	m.route(service)
	held := m.hold(m.client(false))

	// The request stays with the predecessor.
	old := m.Status().PID
	m.startDaemon("2")
	m.awaitOther(old)
	told := make(chan string, 10)
	service.Backends[0].Draining = true
	for range 2 { // sessions
		m.OnBusy(func(tasks []string) { told <- fmt.Sprint(tasks) })
		if m.route(service); len(told) != 1 || <-told != "[a]" {
			t.Fatal("the routes were acknowledged without a word of the open request")
		}
	}
	held.Close()
	if got := <-told; got != "[]" {
		t.Errorf("%s are busy after the last request", got)
	}
}

func TestTheProxyRunsOnlyWhileThereAreDomains(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	m.route(m.service("a"))
	m.expectNothing() // as after a boot: a handshake could only fail
	if st := m.Status(); st.Err == nil {
		t.Errorf("without certificates the status is %+v", st)
	}
	m.serve("a")
	m.expect("a")
	m.route(m.service("b"))
	m.expect("b")
	var requests uint64
	m.await("both requests are counted", func(Status) bool {
		for _, c := range m.TakeCounts() {
			requests += c.Requests
		}
		return requests == 2
	})

	pid := m.Status().PID
	m.sendCertificates(protocol.Sites{Remove: []string{m.certificate.Name}})
	m.route()
	m.expectNothing()
	m.await("the process has ended", func(Status) bool { return syscall.Kill(pid, 0) != nil })
}

func TestTheNextDaemonNeedsNoLeaderToKeepTheProxy(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	m.serve("a")
	pid := m.Status().PID
	m.stop()
	m.expect("a")

	m.startDaemon("1")
	m.route(m.service("b"))
	if m.expect("b"); m.Status().PID != pid {
		t.Errorf("the proxy was %d, and now: %+v", pid, m.Status())
	}
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		_ = syscall.Kill(pid, signal)
		pid = m.awaitOther(pid)
		m.expect("b")
	}
	if st := m.Status(); st.Restarts != 2 || st.Err != nil {
		t.Errorf("the status is %+v", st)
	}
}

func TestAManagerWithoutLeaderUsesItsStore(t *testing.T) {
	m := newMachine(t)
	var open atomic.Bool
	m.cfg.leaderFirst, m.cfg.StoredSites = time.Millisecond, func() *protocol.Sites {
		if !open.Swap(true) {
			return nil
		}
		return &protocol.Sites{Complete: true, Put: []protocol.Site{m.certificate}}
	}
	m.startDaemon("1")
	m.route(m.service("a"))
	m.awaitOther(0)
	m.expect("a")
}

func TestASuccessorTakesOverWithoutAFailure(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("0")
	m.serve("a")
	var asking sync.WaitGroup
	var done atomic.Bool
	for kind := range 3 {
		c := m.client(kind == 2)
		asking.Go(func() {
			defer c.CloseIdleConnections()
			for ; !done.Load(); time.Sleep(time.Millisecond) {
				if got, err := post(c); got != "a" {
					t.Errorf("client %d got %q, %v", kind, got, err)
					return
				}
				if kind == 0 {
					c.CloseIdleConnections()
				}
			}
		})
	}
	defer asking.Wait()
	defer done.Store(true)
	kept := m.client(false)
	if _, err := post(kept); err != nil {
		t.Fatal(err)
	}
	pid := m.Status().PID
	m.startDaemon("1")
	m.awaitOther(pid)
	done.Store(true)
	asking.Wait()

	m.route(m.service("b"))
	if got, err := post(kept); got != "b" {
		t.Errorf("the predecessor answers %q, %v", got, err)
	}
	m.await("the predecessor has ended", func(st Status) bool { return st.Predecessors == 0 })
}

func TestPredecessorsAreBounded(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("0")
	m.serve("a")
	for i := range maxPredecessors + 1 {
		m.hold(m.client(false))
		pid := m.Status().PID
		m.startDaemon(fmt.Sprint(i + 1))
		m.awaitOther(pid)
	}
	if st := m.Status(); st.Predecessors != maxPredecessors {
		t.Errorf("the status is %+v", st)
	}
	m.stop()
	if err := m.Remove(t.Context()); err != nil {
		t.Error(err)
	}
	m.expectNothing()
}

func TestATakenPortIsNamedAndTriedAgain(t *testing.T) {
	m := newMachine(t)
	other, err := net.Listen("tcp", m.cfg.secure[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	m.startDaemon("1")
	m.sendCertificates(protocol.Sites{Complete: true})
	m.route()
	if st := m.check(1); !st.PortTaken || !strings.HasPrefix(st.Err, "port 19443 is in use by ") {
		t.Errorf("without domains the answer is %+v", st)
	}
	m.route(protocol.MeshService{Name: "old", Ports: []swarm.PortConfig{{PublishedPort: 19443}}})
	if st := m.check(2); st.Err != "" {
		t.Errorf("a published port is the leader's matter, but the answer is %+v", st)
	}
	m.serve("a") // is acknowledged all the same
	if st := m.check(3); !st.PortTaken || !m.Status().PortTaken {
		t.Errorf("the answer is %+v, the status %+v", st, m.Status())
	}
	other.Close()
	m.awaitOther(0)
	m.expect("a")
}

func TestAProxyThatHangsIsReplaced(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	m.serve("a")
	pid := m.Status().PID
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	m.await("the proxy is stopped", func(Status) bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return strings.Contains(string(stat), ") T ")
	})
	m.cfg.tick = 30 * time.Millisecond
	m.startDaemon("1")
	m.route(m.service("b"))
	m.await("the proxy is killed", func(Status) bool { return syscall.Kill(pid, 0) != nil })

	m.cfg.tick = time.Minute // the next proxy is not to be killed
	m.startDaemon("1")
	m.serve("b")
	m.expect("b")
}

func TestRoutesOf(t *testing.T) {
	routes := routesOf([]protocol.MeshService{{ServiceID: "none"}, {
		ServiceID: "s", BySource: true, ComparesVersions: true,
		Domains: []cluster.Domain{{Name: "a.test"}, {Name: "b.test", Path: "/p", Port: 81}},
		Backends: []protocol.Backend{
			{TaskID: "1", NodeID: "dead", Addr: "10.0.0.1", ExposedPort: 80, Slot: "s.1"},
			{TaskID: "2", NodeID: "n", Addr: "10.0.0.2", Draining: true, OnTrial: true},
			{TaskID: "3", NodeID: "n", ExposedPort: 80},
		},
	}}, map[string]bool{"dead": true})
	const want = "[{a.test  s true false true [{1 10.0.0.1:80 s.1 false true false}] false []} " +
		"{b.test /p s true false true [{1 10.0.0.1:81 s.1 false true false} " +
		"{2 10.0.0.2:81  true false true}] false []}]"
	if got := fmt.Sprint(routes); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestCountsOfSeveralProxiesAreAdded(t *testing.T) {
	sums := map[countKey]proxy.Counts{}
	one := proxy.Counts{ServiceID: "s", Requests: 2, Errors: 1, Time: 3, Longest: 2, Open: 1}
	addCounts(sums, []proxy.Counts{one})
	addCounts(sums, []proxy.Counts{one, one, {ServiceID: "t", Requests: 1}})
	want := proxy.Counts{ServiceID: "s", Requests: 6, Errors: 3, Time: 9, Longest: 2, Open: 2}
	if got := sums[countKey{"s", ""}]; got != want || len(sums) != 2 {
		t.Errorf("the sums are %+v", sums)
	}
}

func TestTheLogIsRelayed(t *testing.T) {
	var out strings.Builder
	lines := `{"time":"x","level":"WARN","msg":"slow","task":"t"}` + "\n" + strings.Repeat("panic: why\n", 100)
	relayLog(t.Context(), strings.NewReader(lines), slog.New(slog.NewTextHandler(&out, nil)))
	if got := out.String(); !strings.Contains(got, "level=WARN msg=slow task=t\n") ||
		strings.Count(got, "panic: why") != maxCrashLines {
		t.Errorf("the log is:\n%s", got)
	}
}

func TestClientsWaitWhileATableIsExpected(t *testing.T) {
	m := newMachine(t)
	m.startDaemon("1")
	cancel := m.ExpectTable()
	m.route(m.service("a"))
	cancel()
	m.expectNothing()

	cancel = m.ExpectTable()
	m.route(m.service("a"))
	early, err := net.Dial("tcp", m.cfg.secure[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer early.Close()
	m.serve("a")
	if err := tls.Client(early, &tls.Config{RootCAs: m.roots, ServerName: "example.com"}).Handshake(); err != nil {
		t.Errorf("the client that has waited: %v", err)
	}
	cancel()
	m.route(m.service("b"))
	m.expect("b")
}
