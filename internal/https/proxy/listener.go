package proxy

import (
	"bufio"
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file wraps the reverse proxy's client connections. It counts them for a graceful shutdown and for the memory
// limit, and reads the client's address from a PROXY protocol header if the peer is a trusted load balancer.

// listener makes a clientConn of each connection.
type listener struct {
	net.Listener
	proxy   *Proxy
	open    *sync.WaitGroup // connections, also upgraded ones
	serving context.Context
	charged atomic.Int32 // connections of this listener
}

// Accept returns when there is memory for the connection. Further ones wait in the kernel, where a successor can get
// them.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	c := &clientConn{Cork: upstream.Cork{Conn: conn}, from: l}
	// When serving ends, a client that has waited here is served all the same: no successor can get it.
	c.charged, c.accepted = l.proxy.budget.await(l.serving, connCost, connMark, &l.charged), time.Now()
	c.setAddr(conn.RemoteAddr())
	c.mayHaveProxyHeader = l.proxy.routes.Load().trusts(c.addr)
	return c, nil
}

// clientConn is a connection from a client, or from a proxy in front.
type clientConn struct {
	upstream.Cork
	from    *listener
	charged bool
	closed  sync.Once

	requests  atomic.Int32 // that are charged or wait for memory
	uploads   atomic.Int32 // those of them that have a body and use HTTP/2
	accepted  time.Time
	lastRead  atomic.Int64  // the time from accepted until data last arrived
	idle      *list.Element // in budget.idle, whose lock guards it and idleSince
	idleSince time.Time

	// The first Read sets these, so they are final when there is a request.
	addr               netip.Addr // of the peer, or from its PROXY protocol header
	addrText           string
	mayHaveProxyHeader bool   // the PROXY protocol counts, and has not been looked for
	ahead              []byte // was read while looking
}

func (c *clientConn) setAddr(addr net.Addr) {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		c.addr = tcp.AddrPort().Addr().Unmap().WithZone("")
		c.addrText = c.addr.String()
	}
}

func (c *clientConn) Read(p []byte) (int, error) {
	if c.mayHaveProxyHeader {
		c.mayHaveProxyHeader = false
		if err := c.readProxyHeader(); err != nil {
			_ = c.Close() // nothing may be read after a partial PROXY protocol header
			return 0, err
		}
	}
	if len(c.ahead) > 0 {
		n := copy(p, c.ahead)
		c.ahead = c.ahead[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.lastRead.Store(int64(time.Since(c.accepted)))
	}
	return n, err
}

// readProxyHeader reads the header of the PROXY protocol, if there is one. The server's deadline for the handshake or
// the first request holds for it too.
func (c *clientConn) readProxyHeader() error {
	r := bufio.NewReaderSize(c.Conn, 256)
	header, err := proxyproto.Read(r)
	if err != nil && !errors.Is(err, proxyproto.ErrNoProxyProtocol) {
		return fmt.Errorf("read the PROXY protocol: %w", err)
	}
	if err == nil && header.Command.IsProxy() {
		c.setAddr(header.SourceAddr)
	}
	c.ahead, _ = r.Peek(r.Buffered()) // cannot fail
	return nil
}

// CloseWrite lets net/http and upgraded connections end one direction.
func (c *clientConn) CloseWrite() error { return upgrade.CloseWrite(c.Conn) }

func (c *clientConn) Close() error {
	defer c.closed.Do(func() {
		if c.charged {
			c.from.charged.Add(-1)
			c.from.proxy.budget.release(connCost)
		}
		c.from.open.Done()
	})
	return c.Conn.Close()
}
