// Package relay connects the SSH session of a deploy key or read-only key to the daemon, restricted to the key's
// permissions (its grant). sshd starts [Run], which asks the daemon to restrict one connection, and passes the client's
// bytes only after the daemon has confirmed that. The daemon calls [Serve].
package relay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	protocol = "miniswarm-access"
	// responseTimeout is longer than the daemon waits for its start and for the managers.
	responseTimeout = time.Minute
	// requestTimeout is how long a refusal waits for a request. A person at a terminal sends none.
	requestTimeout = 3 * time.Second
)

// Run relays between the client's streams and the daemon's socket, until the daemon closes the connection. A read of in
// may outlast it. key is the fingerprint in the line of authorized_keys, or "" if it has none.
func Run(ctx context.Context, socket, grant, key string, in io.Reader, out io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return refuse(ctx, in, out, apierror.Unavailable("logged in over SSH, but cannot reach the daemon: %v; "+
			"an administrator must check that it is running, "+
			"and that this user is in the group of its socket (usually docker)", err))
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	stream, err := restrict(conn, grant, key)
	if err != nil {
		return refuse(ctx, in, out, err)
	}
	go func() {
		_, _ = io.Copy(stream, in) // the other direction notices a broken connection
		_ = stream.CloseWrite()
	}()
	if _, err := io.Copy(out, stream); err != nil {
		return fmt.Errorf("the connection for grant %s was closed: %w", grant, err)
	}
	return nil
}

// restrict returns the connection once the daemon has confirmed that it has only the rights of the grant.
func restrict(conn net.Conn, grant, key string) (*upgrade.Conn, error) {
	_ = conn.SetDeadline(time.Now().Add(responseTimeout))
	req := upgrade.NewRequest(api.ServeGrant.Method(), "miniswarm", api.ServeGrant.URL(url.Values{"key": {key}}, grant))
	stream, refusal, err := upgrade.Ask(conn, req, protocol)
	if err != nil {
		return nil, fmt.Errorf("ask the daemon for the grant %s: %w", grant, err)
	}
	if refusal != nil {
		return nil, httpapi.ReadError(refusal, "the daemon")
	}
	return stream, conn.SetDeadline(time.Time{})
}

// refuse rejects the client's first request with err, and returns err. Docker's client often drops what ssh prints.
func refuse(ctx context.Context, in io.Reader, out io.Writer, err error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	first := make(chan *http.Request, 1)
	go func() {
		req, _ := http.ReadRequest(bufio.NewReader(io.LimitReader(in, http.DefaultMaxHeaderBytes)))
		first <- req
	}()
	select {
	case <-ctx.Done():
	case req := <-first:
		if body, _ := json.Marshal(apierror.Of(err)); req != nil {
			response := http.Response{
				StatusCode: http.StatusForbidden, ProtoMajor: 1, ProtoMinor: 1, Request: req, Close: true,
				Header:        http.Header{"Content-Type": {"application/json"}},
				ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
			}
			_ = response.Write(out) // fails only if the client is gone
		}
	}
	return err
}

// Serve takes over the connection of a request, and handles the further requests on it with h. It returns when the
// connection has ended. The end of ctx, from which the requests' contexts derive, closes it.
func Serve(ctx context.Context, w http.ResponseWriter, h http.Handler) error {
	conn, err := upgrade.Hijack(w)
	if err != nil {
		return err
	}
	// The connection ends before its requests do. Otherwise a stream that is cut off would look complete.
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	end := func() { conn.Close(); cancel() }
	defer end()
	defer context.AfterFunc(ctx, end)()
	if conn.Reader.Buffered() > 0 || conn.Confirm(protocol) != nil { // Run sends nothing before the response
		return nil
	}
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: responseTimeout,
		BaseContext: func(net.Listener) context.Context { return requests },
	}
	_ = server.Serve(&single{Conn: conn.Conn, end: end, ended: requests.Done()}) // it ends with the connection
	return nil
}

// single is a connection, and a listener that accepts only that one.
type single struct {
	net.Conn
	end      func()
	ended    <-chan struct{}
	accepted sync.Once
}

func (s *single) Accept() (conn net.Conn, err error) {
	if s.accepted.Do(func() { conn = s }); conn != nil {
		return conn, nil
	}
	<-s.ended
	return nil, net.ErrClosed
}

func (s *single) Addr() net.Addr    { return s.LocalAddr() }
func (s *single) CloseWrite() error { return upgrade.CloseWrite(s.Conn) }
func (s *single) Close() error      { s.end(); return nil }
