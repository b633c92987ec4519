package lb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// downUserTimeout is how long data to a backend that is down may stay unacknowledged before the kernel closes the
// connection. A machine that is alive acknowledges within one round trip. Backends that are up have no limit, because
// Linux also counts the time in which a busy peer accepts no data.
const downUserTimeout = time.Second

// errMarkedDown ends the wait for a backend that was marked down.
var errMarkedDown = errors.New("backend was marked down")

// backend is one address to which "miniswarm lb" forwards, usually a node's published port, with its health and its
// open connections.
type backend struct {
	address       string
	log           *slog.Logger
	onDown        func()            // called after the backend was marked down
	keepAlivePool *upstream.Backend // pool of keep-alive connections in HTTP mode; nil in TCP mode

	active          atomic.Int64 // present connections or requests, including attempts
	total           atomic.Int64
	connectFailures atomic.Int64
	checkFailures   atomic.Int64
	sent, received  atomic.Int64 // bytes to and from it, in TCP mode

	mu     sync.Mutex // guards all fields below
	health health
	// upCtx ends when the backend is marked down. A new one begins when the backend is up again.
	upCtx    context.Context
	cancelUp context.CancelFunc
	conns    map[net.Conn]struct{}
}

func newBackend(address string, check Check, log *slog.Logger, onDown func()) *backend {
	be := &backend{
		address: address,
		log:     log.With("backend", address),
		onDown:  onDown,
		health:  health{rise: check.Rise, fall: check.Fall, since: time.Now()},
		conns:   map[net.Conn]struct{}{},
	}
	be.upCtx, be.cancelUp = context.WithCancel(context.Background())
	return be
}

func (be *backend) state() State {
	be.mu.Lock()
	defer be.mu.Unlock()
	return be.health.state
}

// whenMarkedDown calls f in a new goroutine when the backend is marked down. stop prevents the call, and reports
// whether it did. If the backend is down already, f is never called: the caller uses the backend although it is
// down.
func (be *backend) whenMarkedDown(f func()) (stop func() bool) {
	be.mu.Lock()
	upCtx := be.upCtx
	be.mu.Unlock()
	if upCtx.Err() != nil {
		return func() bool { return true }
	}
	return context.AfterFunc(upCtx, f)
}

// checked records the result of a check. It returns whether the next check should follow soon.
func (be *backend) checked(err error) (soon bool) {
	if err != nil {
		be.checkFailures.Add(1)
	}
	be.updateHealth(func(h *health) bool {
		changed := h.checked(err, time.Now())
		soon = h.needsCheck()
		return changed
	})
	return soon
}

// connectFailed records that a client's connection to the backend has failed.
func (be *backend) connectFailed(err error) {
	be.connectFailures.Add(1)
	be.updateHealth(func(h *health) bool { return h.connectFailed(err, time.Now()) })
}

// updateHealth changes the health. If that changes the state, it ends the waits for the backend and changes the limits
// of its connections.
func (be *backend) updateHealth(change func(*health) bool) {
	be.mu.Lock()
	if !change(&be.health) {
		be.mu.Unlock()
		return
	}
	down, err := be.health.state == Down, be.health.lastErr
	limit := time.Duration(0)
	if down {
		limit = downUserTimeout
		be.cancelUp()
	} else if be.upCtx.Err() != nil {
		be.upCtx, be.cancelUp = context.WithCancel(context.Background())
	}
	for conn := range be.conns {
		upstream.LimitUnacknowledged(conn, limit)
	}
	be.mu.Unlock()

	if !down {
		be.log.Info("backend is up")
		return
	}
	be.log.Warn("backend is down", "err", err,
		"effect", "new connections go to the backends that are up",
		"todo", "if this persists, check that machine, and that a service with running replicas publishes the port")
	be.closeIdle()
	be.onDown()
}

// closeIdle closes idle connections. It must not be called with mu locked, because every closed connection calls
// forget.
func (be *backend) closeIdle() {
	if be.keepAlivePool != nil {
		be.keepAlivePool.CloseIdle()
	}
}

// dialFunc is net.Dialer's DialContext.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dial opens a connection within timeout, or until the backend is marked down, and tracks it until forget is called.
// A failure of the backend may mark it down.
func (be *backend) dial(ctx context.Context, timeout time.Duration, dial dialFunc) (net.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	attempt, giveUp := context.WithCancelCause(limited)
	defer giveUp(nil)
	defer be.whenMarkedDown(func() { giveUp(errMarkedDown) })()
	conn, err := dial(attempt, "tcp", be.address)
	if err != nil {
		if errors.Is(context.Cause(attempt), errMarkedDown) {
			return nil, fmt.Errorf("connect to %s: %w", be.address, errMarkedDown)
		}
		if ctx.Err() == nil && !isLocalError(err) {
			be.connectFailed(err)
		}
		return nil, fmt.Errorf("connect to %s: %w", be.address, err)
	}
	be.mu.Lock()
	defer be.mu.Unlock()
	be.health.connected(time.Now())
	be.conns[conn] = struct{}{}
	if be.health.state == Down {
		upstream.LimitUnacknowledged(conn, downUserTimeout)
	}
	return conn, nil
}

// responded records that the backend has sent something.
func (be *backend) responded() {
	be.mu.Lock()
	defer be.mu.Unlock()
	be.health.connected(time.Now())
}

// forget ends the tracking of a connection from dial.
func (be *backend) forget(conn net.Conn) {
	be.mu.Lock()
	defer be.mu.Unlock()
	delete(be.conns, conn)
}

// isLocalError reports whether an error was caused by this machine and not by the backend: it has no free file
// descriptors, ports or memory.
func isLocalError(err error) bool {
	return slices.ContainsFunc([]error{
		syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS, syscall.ENOMEM,
	}, func(e error) bool { return errors.Is(err, e) })
}
