package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// domainClient asks for a domain at one address, and checks its certificate.
type domainClient struct {
	name, addr string
	client     *http.Client
}

// clientKind is how a domainClient uses connections.
type clientKind int

const (
	notKept clientKind = iota
	keptHTTP1
	keptHTTP2
)

func newDomainClient(t *testing.T, name, addr string, roots *x509.CertPool, kind clientKind) domainClient {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		DisableKeepAlives: kind == notKept,
		ForceAttemptHTTP2: kind == keptHTTP2,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return domainClient{name, addr, &http.Client{Transport: transport}}
}

// ask sends one request to the witness. A POST has a body, so that nobody on the way repeats it.
func (d domainClient) ask(method string) (a response, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var body io.Reader
	if method == http.MethodPost {
		body = io.MultiReader(strings.NewReader("order"))
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+d.name+"/", body)
	if err != nil {
		return a, err
	}
	if body != nil {
		// Go's client uses it only if the request was certainly not processed, as a GOAWAY that crosses it tells.
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("order")), nil }
	}
	resp, err := d.client.Do(req)
	if err != nil {
		return a, fmt.Errorf("at %s: %w", d.addr, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return a, fmt.Errorf("%s at %s: %s %q, %v", method, d.addr, resp.Status, text, err)
	}
	return a, json.Unmarshal(text, &a)
}

func (d domainClient) get() (response, error) { return d.ask(http.MethodGet) }

// upgrade opens a connection as for a WebSocket. check fails if it no longer carries data.
func (d domainClient) upgrade(t *testing.T) (check func() error, conn io.Closer) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+d.name+"/", nil)
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	resp, err := d.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	stream, ok := resp.Body.(io.ReadWriter)
	if !ok {
		t.Fatalf("the answer to an upgrade is %s", resp.Status)
	}
	return func() error {
		defer time.AfterFunc(stepTimeout, func() { resp.Body.Close() }).Stop()
		if _, err := io.WriteString(stream, "ping"); err != nil {
			return err
		}
		_, err := io.ReadFull(stream, make([]byte, 4))
		return err
	}, resp.Body
}

// steadyRequests asks through all clients with the methods in turn. Each failed request fails the test. The returned
// function waits until every client has had some more responses, and ends the requests.
func steadyRequests(t *testing.T, clients []domainClient, methods ...string) (finish func()) {
	var running sync.WaitGroup
	var ending atomic.Bool
	for _, d := range clients {
		running.Go(func() {
			for n, left := 0, 10; left > 0; n++ {
				if _, err := d.ask(methods[n%len(methods)]); err != nil {
					t.Errorf("request %d failed at %s: %v", n, time.Now().Format(time.StampMilli), err)
					return
				}
				if ending.Load() {
					left--
				}
				time.Sleep(25 * time.Millisecond) // leaves CPU time for the cluster
			}
		})
	}
	finish = func() {
		ending.Store(true)
		running.Wait()
	}
	t.Cleanup(finish)
	return finish
}
