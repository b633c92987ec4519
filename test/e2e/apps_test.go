package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// applications has the directories of examples/apps by their names. Each app_NAME_test.go adds one.
var applications = map[string]application{}

// application says what the steps of the lifecycle test mean for one directory of examples/apps. The directory's name
// is the stack's. Services are named as in the Compose file.
type application struct {
	files  map[string]string // what the README has the owner write, such as a password
	data   string            // the service that keeps the records
	scales string            // a service that may have more replicas, if there is one

	good        edit    // a release that works
	crash       edit    // a mistake that makes a program exit
	crashPrints string  // the cause, in the program's words
	broken      [2]edit // two other mistakes, deployed in a row
	// brokenCauses has a pattern for each of them, which the output of its deployment must match.
	brokenCauses [2]string

	// interrupted matches the error of a request whose connection leads to a program that stops. If it is empty, the
	// requests in flight must complete.
	interrupted string
	// poolInterrupted is the same for a connection that the application keeps open, which is older than the client's.
	poolInterrupted string
	exceptions      []exception

	oneOff       []string // the arguments of 'service run', with the service's whole name
	oneOffPrints string

	startsSlowly   bool   // beside other labs, it can take longer than connections wait or a replica may warm up
	survivesBroken bool   // it serves during its broken releases
	replicated     bool   // it serves while the node of any member is off
	unsynced       bool   // it acknowledges records before it syncs them, so a power failure may lose the last ones
	snapshot       string // the file that it saves now and then, if it keeps newer records only in memory
	sharesVolume   bool   // the replicas of scales need one volume

	// master is set if the application fails over. It returns the service that takes the writes, once all running
	// members agree.
	master func(*testing.T, *lifecycle) (string, error)
	// rejoined checks that every member, including a former master, is part of the store again.
	rejoined func(*testing.T, *lifecycle) error

	// visit is the request of a client that has just arrived. It changes no record, and many run at once.
	visit func(context.Context, *appAccess) error
	// connect does what the owner does after the first deployment, such as filling in an installer's form.
	connect func(context.Context, *appAccess) (recordClient, error)
}

// edit replaces a text in a file of the owner's copy. Without old, it writes the whole file.
type edit struct{ file, old, new string }

// mistakes returns two wrong replacements for one text.
func mistakes(file, old, first, second string) [2]edit {
	return [2]edit{{file, old, first}, {file, old, second}}
}

// recordClient is an application's own client. One goroutine at a time uses it. It sends no request twice,
// and connects again after a failure. Every call ends with its context.
type recordClient interface {
	// write stores a record and reads it back. Without an error, the application has acknowledged it.
	write(ctx context.Context, n int) error
	// list returns the numbers of all records that the application has.
	list(ctx context.Context) ([]int, error)
	close()
}

// appAccess is how a client reaches an application: through the nodes that have power, one after the other.
type appAccess struct {
	// miniswarm runs a command on a manager, for what a README has the owner do once.
	miniswarm func(ctx context.Context, args ...string) (string, error)
	// roots has the cluster's own CA for domains.
	roots *x509.CertPool
	// domainPort is set under Compose, which has no reverse proxy. Requests for the domain go to this published port.
	domainPort int

	mu        sync.Mutex
	nodes     []netip.Addr
	next      int
	connected time.Time // when the last dial succeeded; zero if it failed
}

func (a *appAccess) setNodes(nodes []netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes = nodes
}

// forVisitor returns a separate access, which starts at the node with that turn.
func (a *appAccess) forVisitor(turn int) *appAccess {
	a.mu.Lock()
	defer a.mu.Unlock()
	return &appAccess{roots: a.roots, domainPort: a.domainPort, nodes: a.nodes, next: turn}
}

// dial connects to a port of the next node. It tries no other, which would hide a node that fails.
func (a *appAccess) dial(ctx context.Context, port int) (net.Conn, error) {
	a.mu.Lock()
	a.next++
	a.connected = time.Time{}
	node := a.nodes[a.next%len(a.nodes)]
	a.mu.Unlock()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(node, uint16(port)).String())
	// A reset that precedes the handshake is ECONNREFUSED, so ECONNRESET comes from an established connection.
	if err != nil && !errors.Is(err, syscall.ECONNRESET) {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.connected = time.Now()
	return conn, err
}

func (a *appAccess) lastConnected() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.connected
}

// dialContext is dial for libraries. Of the address, only the port counts.
func (a *appAccess) dialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	_, text, _ := net.SplitHostPort(addr)
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("the port of %s: %w", addr, err)
	}
	return a.dial(ctx, port)
}

// dialDomain connects to the reverse proxy with TLS, or to domainPort without.
func (a *appAccess) dialDomain(ctx context.Context, network, addr string) (net.Conn, error) {
	if a.domainPort != 0 {
		return a.dial(ctx, a.domainPort)
	}
	conn, err := a.dialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	domain, _, _ := net.SplitHostPort(addr)
	return tls.Client(conn, &tls.Config{RootCAs: a.roots, ServerName: domain}), nil
}

// httpClient sends each request over a new connection, so that all nodes have their turn.
func (a *appAccess) httpClient() *http.Client {
	transport := a.transport()
	transport.DisableKeepAlives = true
	return &http.Client{Transport: transport}
}

func (a *appAccess) transport() appTransport {
	return appTransport{&http.Transport{DialContext: a.dialContext, DialTLSContext: a.dialDomain}, a.domainPort != 0}
}

// appTransport adds the reverse proxy's header where there is no proxy, so that a site does not redirect to HTTPS.
type appTransport struct {
	*http.Transport
	noProxy bool
}

func (t appTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.noProxy {
		req = req.Clone(req.Context())
		req.Header.Set("X-Forwarded-Proto", "https")
	}
	return t.Transport.RoundTrip(req)
}

// storeMember is the member of a store of three that a client uses, until that member fails.
type storeMember int

// use turns to the next member if one refuses the connection, as the stores' own clients do. It does not try the
// third, because only one may be down.
func (m *storeMember) use(request func(member int) error) (err error) {
	for range 2 {
		if err = request(int(*m)); err != nil {
			*m = (*m + 1) % 3
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
	}
	return err
}

// fetchBody sends a request and returns the response's body. A status above 299 is an error. header has names and
// values in turn.
func fetchBody(
	ctx context.Context, c *http.Client, method, url string, body io.Reader, header ...string,
) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	if resp.StatusCode > 299 {
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, req.URL.Redacted(), resp.Status, reply)
	}
	return reply, err
}
