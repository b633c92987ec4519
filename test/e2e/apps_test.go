package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"
)

// applications has the folders of examples/apps by their names. Each app_NAME_test.go adds one.
var applications = map[string]application{}

// application says what the steps of the week mean for one folder of examples/apps. The folder's name is the stack's.
// Services are named as in the Compose file.
type application struct {
	files  map[string]string // what the README has the owner write, such as a password
	data   string            // the service that keeps the records
	scales string            // a service that may have more replicas, if there is one

	good   edit // a release that works
	broken edit // a mistake that the deployment must report

	oneOff       []string // the arguments of 'service run', with the service's whole name
	oneOffPrints string

	quiet        []string      // the further steps in which no request may fail
	replicated   bool          // it serves while the node of any member is off
	unsaved      time.Duration // by its own documents, the program loses this much in a power failure
	inMemory     bool          // that much is in no file yet, so a backup lacks it too
	sharesVolume bool          // the replicas of scales need one volume

	// brokenBeforeUpgrade has the services that do not work under the latest release, and need a restart after it.
	brokenBeforeUpgrade []string
	// master is set if the application fails over. It returns the service that takes the writes, once all running
	// members agree.
	master func(*testing.T, *week) (string, error)
	// rejoined goes with master. It checks that a former master is an ordinary member again.
	rejoined func(*testing.T, *week) error

	// connect does what the owner does after the first deployment, such as filling in an installer's form.
	connect func(context.Context, *appAccess) (recordClient, error)
}

// edit replaces a text in a file of the owner's copy. Without old, it writes the whole file.
type edit struct{ file, old, new string }

// recordClient is an application's own client. One goroutine at a time uses it. It repeats nothing that has failed,
// and connects again at the next call. Every call ends with its context.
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

	mu    sync.Mutex
	nodes []netip.Addr
	next  int
}

func (a *appAccess) setNodes(nodes []netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes = nodes
}

// dial connects to a port of the next node. It tries no other, which would hide a node that fails.
func (a *appAccess) dial(ctx context.Context, port int) (net.Conn, error) {
	a.mu.Lock()
	a.next++
	node := a.nodes[a.next%len(a.nodes)]
	a.mu.Unlock()
	return new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(node, uint16(port)).String())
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

// httpClient sends each request over a new connection, so that all nodes have their turn.
func (a *appAccess) httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: a.dialContext, TLSClientConfig: &tls.Config{RootCAs: a.roots}, DisableKeepAlives: true,
	}}
}

// fetchBody sends a request and returns the answer's body. A status above 299 is an error. header has names and values
// in turn.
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
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	if resp.StatusCode > 299 {
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, req.URL.Redacted(), resp.Status, answer)
	}
	return answer, err
}
