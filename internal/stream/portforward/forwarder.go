package portforward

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
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	// openLimit is how long it may take to choose a replica and to reach it.
	openLimit = time.Minute
	// acceptPause follows a transient error of Accept, such as too many open files.
	acceptPause = 100 * time.Millisecond
	maxRefusal  = 64 << 10
)

// Forwarder is the CLI's side of 'service forward'. It accepts TCP connections on local ports, and relays each through
// the daemon to a port of a task's container. Its functions are called from several goroutines.
type Forwarder struct {
	// Choose returns the id of the task that gets a new connection.
	Choose func(context.Context) (task string, err error)
	// Dial connects to the daemon.
	Dial func(context.Context) (net.Conn, error)
	// Parallel limits how many connections are being opened at a time. It must be positive.
	Parallel int
	// Failed is told why a connection could not be forwarded. The connection is then reset.
	Failed func(Mapping, error)
}

// Listener is an open port on the loopback address. Mapping.Local is its number.
type Listener struct {
	*net.TCPListener
	Mapping
}

// Listen opens the local port of a mapping, on 127.0.0.1 only.
func Listen(m Mapping) (Listener, error) {
	l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(m.Local)})
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return Listener{}, fmt.Errorf("cannot open port %d on this machine: %w; "+
			"choose another one as LOCAL:%d, or a free one with :%[3]d", m.Local, op.Err, m.Remote)
	} else if err != nil {
		return Listener{}, err
	}
	m.Local = l.Addr().(*net.TCPAddr).AddrPort().Port()
	return Listener{l, m}, nil
}

// Serve forwards the connections of the listeners until ctx ends. Then it closes the listeners and the connections.
func (f Forwarder) Serve(ctx context.Context, listeners []Listener) {
	var running sync.WaitGroup
	defer running.Wait()
	opening := make(chan struct{}, f.Parallel)
	forward := func(conn *net.TCPConn, m Mapping) {
		opening <- struct{}{} // those before it end with ctx
		s, err := f.open(ctx, m.Remote)
		<-opening
		if err == nil {
			relay(ctx, conn, s, true)
			return
		}
		if ctx.Err() == nil {
			f.Failed(m, err)
		}
		reset(conn)
	}
	for _, l := range listeners {
		defer l.Close()
		running.Go(func() {
			for {
				conn, err := l.AcceptTCP()
				if err == nil {
					running.Go(func() { forward(conn, l.Mapping) })
				} else if !retry.Sleep(ctx, acceptPause) {
					return
				}
			}
		})
	}
	<-ctx.Done()
}

// open returns a stream to a port of the replica that Choose names.
func (f Forwarder) open(ctx context.Context, port uint16) (*upgrade.Conn, error) {
	limited, cancel := context.WithTimeoutCause(ctx, openLimit, fmt.Errorf("no answer within %s", openLimit))
	defer cancel()
	task, err := f.Choose(limited)
	if err != nil {
		return nil, err
	}
	daemon, err := f.Dial(ctx) // a connection through ssh may end with its context
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the miniswarm daemon: %w", err)
	}
	stop := context.AfterFunc(limited, func() { daemon.Close() })
	stream, err := request(daemon, task, port)
	if !stop() {
		err = context.Cause(limited)
	}
	if err == nil {
		return stream, nil
	}
	daemon.Close()
	return nil, fmt.Errorf("task %s: %w", task, err)
}

// request asks for the upgrade and reads the response.
func request(daemon net.Conn, task string, port uint16) (*upgrade.Conn, error) {
	path := fmt.Sprintf("%s/ports/%d", api.TaskEngine.Path(task), port)
	stream, resp, err := upgrade.Ask(daemon, upgrade.NewRequest(http.MethodPost, "miniswarm", path), protocol)
	switch _, unsent := errors.AsType[upgrade.SendError](err); {
	case unsent:
		return nil, fmt.Errorf("cannot reach the miniswarm daemon: %w", err)
	case err != nil:
		return nil, fmt.Errorf("the miniswarm daemon did not answer: %w", err)
	case stream != nil:
		return stream, nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusal)) // without a body the status says enough
	return nil, apierror.Read(resp.StatusCode, body, resp.Status)
}
