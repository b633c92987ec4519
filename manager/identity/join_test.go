package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestJoin(t *testing.T) {
	tc := newTestCluster(t, 0)
	for _, role := range []Role{Worker, Manager} {
		t.Run(string(role), func(t *testing.T) {
			s := tc.join(role)
			if tc.nodes[s.Current().Identity.NodeID] != role {
				t.Errorf("the manager knows %v", tc.nodes)
			}
			again, err := NewStore(s.cfg)
			if err != nil {
				t.Fatal(err)
			}
			loaded, err := again.Load()
			if err != nil || loaded.Identity != s.Current().Identity {
				t.Errorf("after a restart: %+v, %v", loaded, err)
			}
			if got := filesIn(t, s); !slices.Equal(got, []string{certFile, keyFile, rootFile}) {
				t.Errorf("files %v", got)
			}
		})
	}
}

// The caller's time limit may end before that of the handshake. A firewall is not the cause then.
func TestAMuteServerIsNamedWhenTheCallerGivesUpFirst(t *testing.T) {
	conn, mute := net.Pipe()
	defer mute.Close()
	dial := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	client := NewClient(ClientConfig{Dial: dial})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := client.FetchRoot(ctx, "manager:2377", Token{})
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "did not answer the TLS handshake") {
		t.Errorf("error = %v, want a handshake that timed out", err)
	}
}

const year = 365 * 24 * time.Hour

// Each failure must have a useful text and leave nothing on disk.
func TestJoinFailures(t *testing.T) {
	tc := newTestCluster(t, 0)
	other := newTestCluster(t, 0)
	ahead, behind := newTestCluster(t, year), newTestCluster(t, -year)
	rotated, err := NewToken(tc.ca.Root().PEM(), nil)
	if err != nil {
		t.Fatal(err)
	}
	notFound := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(notFound.Close)
	empty := tc.serve(newTestStore(t, tc.clock), tc)

	for _, c := range []struct {
		name  string
		addr  string
		token string
		is    error
		words []string
	}{
		{"truncated token", tc.addr, tc.tokens.Worker[:80], ErrMalformedToken,
			[]string{"secret (last part) has 20 of 25 characters"}},
		{"rotated token", tc.addr, rotated.String(), ErrInvalidToken, []string{ErrInvalidToken.Error(), tc.addr}},
		{"token of another cluster", tc.addr, other.tokens.Worker, ErrOtherCluster,
			[]string{tc.addr, "wrong cluster: the manager's root CA has digest", tc.ca.Root().Digest(),
				other.ca.Root().Digest()}},
		{"nobody listens", refusingAddr(t), tc.tokens.Worker, ErrUnreachable,
			[]string{"connection refused", "check the address"}},
		{"silence", blackHole, tc.tokens.Worker, ErrUnreachable, []string{blackHole, "no answer within", "firewall"}},
		{"unknown host", "manager.invalid:2377", tc.tokens.Worker, ErrUnreachable,
			[]string{`"manager.invalid" cannot be resolved`}},
		{"plain HTTP", plainHTTP(t), tc.tokens.Worker, ErrNotManager, []string{"does not speak TLS", "2377"}},
		{"mute plain text", peer(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }), tc.tokens.Worker,
			ErrUnreachable, []string{"did not answer the TLS handshake within"}},
		{"hangs up", peer(t, func(net.Conn) {}), tc.tokens.Worker, ErrUnreachable,
			[]string{"closed the connection during the TLS handshake"}},
		{"another HTTPS service", strings.TrimPrefix(notFound.URL, "https://"), tc.tokens.Worker, ErrNotManager,
			[]string{"404 Not Found"}},
		{"a manager without certificate", empty, tc.tokens.Worker, ErrUnreachable, []string{"no certificate of its own yet"}},
		{"manager's clock a year ahead", ahead.addr, ahead.tokens.Worker, nil,
			[]string{"clocks disagree", "365 days ahead", "valid from", ahead.addr}},
		{"manager's clock a year behind", behind.addr, behind.tokens.Worker, nil,
			[]string{"clocks disagree", "365 days behind", "valid from", behind.addr}},
		{"not an address", "http://" + tc.addr, tc.tokens.Worker, nil, []string{"use HOST or HOST:PORT"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newTestStore(t, &clock{})
			client := testClient(time.Minute)
			if slices.ContainsFunc(c.words, func(w string) bool { return strings.HasSuffix(w, "within") }) {
				client = testClient(100 * time.Millisecond) // nobody responds
			}
			id, err := Join(t.Context(), JoinConfig{
				Addrs: []string{c.addr}, Token: c.token, Store: s, Client: client, Attempts: 2, Pause: time.Millisecond,
			})
			if err == nil {
				t.Fatalf("joined as %+v", id)
			}
			t.Log(err)
			if c.is != nil && !errors.Is(err, c.is) {
				t.Errorf("error does not match %q: %v", c.is, err)
			}
			if _, ok := errors.AsType[*ClockError](err); ok != strings.Contains(c.name, "clock") {
				t.Errorf("is a clock error: %v", ok)
			}
			for _, w := range c.words {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("error does not say %q: %v", w, err)
				}
			}
			if s.Current() != nil || len(filesIn(t, s)) > 0 {
				t.Errorf("half joined: %v on disk", filesIn(t, s))
			}
			if entries, err := os.ReadDir(s.cfg.Dir); err != nil || len(entries) > 0 {
				t.Errorf("left in the state directory: %v, %v", entries, err)
			}
		})
	}
}

// testClient returns a client with this limit for addresses that do not respond and for the TLS handshake. It only
// connects to addresses of the test itself. The limit does not count for these connections.
func testClient(dialTimeout time.Duration) *Client {
	return NewClient(ClientConfig{
		DialTimeout: dialTimeout,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == blackHole {
				<-ctx.Done() // as when a firewall drops the packets
				return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
			}
			if host, _, _ := net.SplitHostPort(addr); host == "manager.invalid" {
				return nil, &net.OpError{Op: "dial", Net: network,
					Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
			}
			return new(net.Dialer).DialContext(context.WithoutCancel(ctx), network, addr)
		},
	})
}

const blackHole = "192.0.2.1:2377"

// refusingAddr returns a loopback address that refuses connections. The test owns the port until it ends: its socket is
// bound and does not listen.
func refusingAddr(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)
}

// peer accepts TCP connections until the test ends.
func peer(t *testing.T, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			serve(c)
			_ = c.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close(); <-done })
	return l.Addr().String()
}

func plainHTTP(t *testing.T) string {
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func TestJoinAfterALostResponse(t *testing.T) {
	tc := newTestCluster(t, 0)
	lossy := &losing{Issuer: tc, left: 2}
	addr := tc.serve(tc.store, lossy)
	s := newTestStore(t, tc.clock)
	id, err := Join(t.Context(),
		JoinConfig{Addrs: []string{addr}, Token: tc.tokens.Worker, Store: s, Pause: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	if len(tc.nodes) != 2 || tc.nodes[id.NodeID] != Worker {
		t.Errorf("three attempts made the nodes %v, want the manager and %s", tc.nodes, id.NodeID)
	}
}

func TestRepeatedJoinMakesOneNode(t *testing.T) {
	tc := newTestCluster(t, 0)
	addr := tc.serve(tc.store, &losing{Issuer: tc, left: 1})
	cfg := JoinConfig{Addrs: []string{addr}, Token: tc.tokens.Worker, Store: newTestStore(t, tc.clock), Attempts: 1}
	if _, err := Join(t.Context(), cfg); err == nil {
		t.Fatal("the join succeeded without a response")
	}
	first, err := Join(t.Context(), cfg)
	if err != nil || len(tc.nodes) != 2 {
		t.Fatalf("the second join made the nodes %v (%v), want the manager and one worker", tc.nodes, err)
	}
	if err := cfg.Store.Clear(); err != nil {
		t.Fatal(err)
	}
	if next, err := Join(t.Context(), cfg); err != nil || next.NodeID == first.NodeID {
		t.Errorf("a join after leaving got the id %s (%v), want a new one", next.NodeID, err)
	}
}

// losing handles requests and then loses the response, as a leader that crashes.
type losing struct {
	Issuer
	left int
}

func (l *losing) Issue(ctx context.Context, req IssueRequest, peer *Identity, addr string) (IssueResponse, error) {
	resp, err := l.Issuer.Issue(ctx, req, peer, addr)
	if l.left > 0 {
		l.left--
		panic(http.ErrAbortHandler)
	}
	return resp, err
}

func TestJoinTriesEveryManager(t *testing.T) {
	tc := newTestCluster(t, 0)
	s := newTestStore(t, tc.clock)
	addrs := []string{refusingAddr(t), plainHTTP(t), tc.addr}
	if _, err := Join(t.Context(),
		JoinConfig{Addrs: addrs, Token: tc.tokens.Worker, Store: s, Pause: time.Millisecond}); err != nil {
		t.Error(err)
	}
	_, err := Join(t.Context(), JoinConfig{Addrs: addrs[:2], Token: tc.tokens.Worker, Store: s, Pause: time.Millisecond})
	if err == nil || !strings.Contains(err.Error(), addrs[0]) || !strings.Contains(err.Error(), addrs[1]) {
		t.Errorf("error must tell of both addresses: %v", err)
	}
}

func TestJoinWaitsForALeader(t *testing.T) {
	tc := newTestCluster(t, 0)
	tc.fail = &StatusError{http.StatusServiceUnavailable, "The swarm does not have a leader."}
	_, err := Join(t.Context(),
		JoinConfig{Addrs: []string{tc.addr}, Token: tc.tokens.Worker, Store: newTestStore(t, tc.clock),
			Pause: time.Millisecond})
	if !errors.Is(err, tc.fail) {
		t.Errorf("error = %v, want the manager's words", err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	gaveUp := errors.New("user pressed Ctrl-C")
	cancel(gaveUp)
	if _, err := Join(ctx, JoinConfig{Addrs: []string{tc.addr}, Token: tc.tokens.Worker,
		Store: newTestStore(t, tc.clock)}); !errors.Is(err, gaveUp) {
		t.Errorf("error = %v, want the cause", err)
	}
}

func TestIssueRefusals(t *testing.T) {
	tc := newTestCluster(t, 0)
	client := NewClient(ClientConfig{})
	token := mustToken(t, tc.tokens.Worker)
	_, csr, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.RequestCertificate(t.Context(), tc.addr, tc.ca.Root(), token, "asleep", csr)
	if want := `invalid Availability: "asleep"`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
	_, err = client.RequestCertificate(t.Context(), tc.addr, tc.ca.Root(), token, swarm.NodeAvailabilityDrain,
		[]byte("no request"))
	if refusal, ok := errors.AsType[*StatusError](err); !ok || refusal.Status != http.StatusBadRequest {
		t.Errorf("error = %v, want status 400", err)
	}
	if _, err := client.RequestCertificate(t.Context(), tc.addr, tc.ca.Root(), token, swarm.NodeAvailabilityDrain,
		csr); err != nil {
		t.Error(err)
	}
}

func TestParseAddr(t *testing.T) {
	for in, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:2377", "10.0.0.1:99": "10.0.0.1:99", "vm1": "vm1:2377", " vm1:5 ": "vm1:5",
		"::1": "[::1]:2377", "[::1]": "[::1]:2377", "[fe80::1]:7": "[fe80::1]:7",
		"": "", ":2377": "", "vm1:": "", "vm1:0": "", "vm1:65536": "", "vm1:http": "", "a:b:c": "",
		"https://vm1:1": "", "vm1/x": "",
	} {
		got, err := ParseAddr(in)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("ParseAddr(%q) = %q, %v, want %q", in, got, err, want)
		}
	}
}
