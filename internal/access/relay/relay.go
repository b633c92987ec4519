// Package relay has both ends of a grant's connection. sshd starts [Run], which asks the daemon to restrict one
// connection, and passes the client's bytes only after the daemon has confirmed that. The daemon calls [Serve].
package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	protocol = "miniswarm-access"
	// answerTimeout is longer than the daemon waits for its start and for the managers.
	answerTimeout = time.Minute
)

// Run relays between the client's streams and the daemon at conn, until the daemon closes the connection. A read of in
// may outlast it.
func Run(ctx context.Context, conn net.Conn, grant string, in io.Reader, out io.Writer) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(answerTimeout))
	req := upgrade.NewRequest(api.ServeGrant.Method(), "miniswarm", api.ServeGrant.Path(grant))
	stream, refusal, err := upgrade.Ask(conn, req, protocol)
	if err != nil {
		return fmt.Errorf("ask the daemon for the grant %s: %w", grant, err)
	}
	if refusal != nil {
		if err = httpapi.ReadError(refusal, "the daemon"); apierror.NoSuchRoute.Caused(err) {
			return errors.New("this machine's daemon is too old for keys with restricted access; " +
				"an administrator must upgrade and restart it")
		}
		return err
	}
	_ = conn.SetDeadline(time.Time{})
	go func() {
		_, _ = io.Copy(stream, in) // the other direction notices a broken connection
		_ = stream.CloseWrite()
	}()
	if _, err := io.Copy(out, stream); err != nil {
		return fmt.Errorf("the connection of the grant %s has ended: %w", grant, err)
	}
	return nil
}

// Serve takes over the connection of a request, and answers the further requests on it with h. It returns when the
// connection has ended. The end of ctx, from which the requests' contexts derive, closes it.
func Serve(ctx context.Context, w http.ResponseWriter, h http.Handler) error {
	conn, err := upgrade.Hijack(w)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	if conn.Reader.Buffered() > 0 || conn.Confirm(protocol) != nil { // Run sends nothing before the answer
		return nil
	}
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: answerTimeout,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	_ = server.Serve(&single{Conn: conn.Conn, end: cancel, ended: ctx.Done()}) // it ends with the connection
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
func (s *single) Close() error      { s.end(); return s.Conn.Close() }
