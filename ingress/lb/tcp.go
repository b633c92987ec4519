package lb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// tcpFront is the TCP mode of "miniswarm lb": it accepts clients, connects each to a backend, and copies the data.
type tcpFront struct {
	balancer *Balancer
	lives    context.Context // of connections
	stopping chan struct{}   // closed by drain, before the listener is
	ended    chan struct{}   // closed when serve has returned
	listener chan net.Listener
	conns    sync.WaitGroup
}

func newTCPFront(b *Balancer, lives context.Context) *tcpFront {
	return &tcpFront{
		balancer: b, lives: lives,
		stopping: make(chan struct{}), ended: make(chan struct{}), listener: make(chan net.Listener, 1),
	}
}

func (f *tcpFront) serve(ln net.Listener) error {
	defer close(f.ended)
	f.listener <- ln
	pauses := retry.Pauses{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		conn, err := ln.Accept()
		if err == nil {
			pauses.Reset()
			f.conns.Go(func() { f.balancer.serveConn(f.lives, conn) })
			continue
		}
		select {
		case <-f.stopping:
			return nil
		default:
		}
		if !isTemporary(err) {
			return fmt.Errorf("stopped listening: %w", err)
		}
		// The process has no free file descriptors, or the client has gone. Without a pause this loop would use a whole
		// CPU.
		pause := pauses.Next()
		f.balancer.cfg.Log.Warn("cannot accept a client, retrying", "err", err, "pause", pause,
			"todo", "if this persists, check the load balancer's limit of open files ('ulimit -n') and free memory")
		select {
		case <-time.After(pause):
		case <-f.stopping:
			return nil
		}
	}
}

func (f *tcpFront) drain(ctx context.Context) bool {
	close(f.stopping)
	_ = (<-f.listener).Close() // fails only if it is closed already
	<-f.ended
	done := make(chan struct{})
	go func() { // ends when wait returns, at the latest
		defer close(done)
		f.conns.Wait()
	}()
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

func (f *tcpFront) wait() { f.conns.Wait() }

// isTemporary reports whether accepting can continue after an error.
func isTemporary(err error) bool {
	return slices.ContainsFunc([]error{
		syscall.EMFILE, syscall.ENFILE, syscall.ECONNABORTED, syscall.ENOBUFS, syscall.ENOMEM, syscall.EINTR,
	}, func(e error) bool { return errors.Is(err, e) })
}

// serveConn connects a client to a backend. It closes the client's connection.
func (b *Balancer) serveConn(ctx context.Context, client net.Conn) {
	b.clients.Add(1)
	b.active.Add(1)
	defer b.active.Add(-1)
	server, be, err := b.connect(ctx)
	if err != nil {
		b.turnedAway.Add(1)
		b.cfg.Log.Debug("no backend for client", "client", client.RemoteAddr().String(), "err", err)
		reset(client) // the client must see an error, not an empty response
		return
	}
	defer be.release()
	defer be.forget(server)
	if b.cfg.ProxyProtocol {
		header := proxyproto.HeaderProxyFromAddrs(2, client.RemoteAddr(), client.LocalAddr())
		if _, err := header.WriteTo(server); err != nil {
			reset(server)
			reset(client)
			return
		}
	}
	sent, received := join(ctx, client, server)
	be.sent.Add(sent)
	be.received.Add(received)
}

// connect returns a connection to a backend. The caller calls release of the backend and forget for the connection.
func (b *Balancer) connect(ctx context.Context) (net.Conn, *backend, error) {
	search := b.pool.search(b.cfg.Patience)
	for {
		be, err := search.next(ctx)
		if err != nil {
			return nil, nil, err
		}
		conn, err := be.dial(ctx, b.cfg.DialTimeout, b.cfg.Dial)
		if err == nil {
			return conn, be, nil
		}
		search.failed(be, err)
	}
}

// join copies data between two connections in both directions, until both directions or ctx have ended, and closes
// them. It returns the number of bytes from a to b and from b to a.
func join(ctx context.Context, a, b net.Conn) (ab, ba int64) {
	defer a.Close()
	defer b.Close()
	defer context.AfterFunc(ctx, func() {
		_ = a.Close() // closing twice is harmless
		_ = b.Close()
	})()
	var back sync.WaitGroup
	back.Go(func() { ba = pump(a, b) })
	ab = pump(b, a)
	back.Wait()
	return ab, ba
}

// pump copies data from src to dst until src ends. Then it ends dst in the same way: after a normal end it closes
// only the sending side, so that the other direction may continue. A reset is passed on as a reset.
func pump(dst, src net.Conn) int64 {
	n, err := io.Copy(dst, src) // between TCP connections the kernel does this alone (splice)
	if err == nil {
		closeWrite(dst)
		return n
	}
	// If src is open, dst has failed. The other direction may still have to read its last data, for example "413 too
	// large" before a reset. It will notice the end itself.
	if !upstream.CanRead(src) {
		reset(dst)
	}
	return n
}

func closeWrite(conn net.Conn) {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // if it fails, reading fails too
		return
	}
	_ = conn.Close()
}

// reset closes a connection with a reset instead of a normal end.
func reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // if this fails, it is closed normally
	}
	_ = conn.Close()
}
