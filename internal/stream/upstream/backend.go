package upstream

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// idleLimit is how long after the headers of its last response a connection may be used again. A backend that closes an
// idle connection loses the request that is on its way, and a POST cannot be repeated. gunicorn closes after 2 s,
// uvicorn, Node.js and Apache after 5 s.
const idleLimit = time.Second

// unsentError is a failure before anything was sent to the backend.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// Unsent reports whether an error of Send means that the backend got nothing. Any request can then go to another one.
func Unsent(err error) bool {
	_, is := errors.AsType[unsentError](err)
	return is
}

// Backend has the connections to one address. Set the exported fields before its first use. It is safe for concurrent
// use, and needs no Close: idle connections close by themselves.
type Backend struct {
	// Addr is the Host of requests that have none.
	Addr string
	// Dial makes a connection. It has to limit its own time.
	Dial func(context.Context) (net.Conn, error)
	// Closed, if it is set, is called once for each connection from Dial.
	Closed func(net.Conn)

	mu      sync.Mutex // guards all fields below
	all     map[*conn]struct{}
	idle    []*conn // the newest is last
	sweeper *time.Timer
	h2c     *http.Transport
}

// CloseIdle closes the connections that have no request.
func (b *Backend) CloseIdle() {
	b.mu.Lock()
	idle, h2c := b.idle, b.h2c
	b.idle = nil
	b.mu.Unlock()
	for _, c := range idle {
		c.cut()
	}
	if h2c != nil {
		h2c.CloseIdleConnections()
	}
}

// Cut closes all connections, which ends their requests. [Lost] recognizes the errors. Later requests connect again.
func (b *Backend) Cut() {
	b.mu.Lock()
	all := b.all
	b.all, b.idle = nil, nil
	b.mu.Unlock()
	for c := range all {
		c.cut()
	}
}

func (b *Backend) dial(ctx context.Context) (*conn, error) {
	nc, err := b.Dial(ctx)
	if err != nil {
		return nil, unsentError{err}
	}
	c := newConn(nc, b)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.all == nil {
		b.all = map[*conn]struct{}{}
	}
	b.all[c] = struct{}{}
	return c, nil
}

func (b *Backend) forget(c *conn) {
	b.mu.Lock()
	delete(b.all, c)
	b.mu.Unlock()
	if b.Closed != nil {
		b.Closed(c.Conn)
	}
}

// take returns an idle connection that the backend has neither closed nor written to, or nil.
func (b *Backend) take() *conn {
	for {
		b.mu.Lock()
		last := len(b.idle) - 1
		if last < 0 {
			b.mu.Unlock()
			return nil
		}
		c := b.idle[last]
		b.idle[last], b.idle = nil, b.idle[:last]
		b.mu.Unlock()
		if !c.expired() && c.socket.quiet() {
			return c
		}
		c.cut()
	}
}

// keep takes back a connection whose response was read to its end.
func (b *Backend) keep(c *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.idle = append(b.idle, c)
	if b.sweeper == nil {
		b.sweeper = time.AfterFunc(idleLimit/2, b.sweep)
	}
}

// sweep closes expired connections. It repeats only while there are idle ones.
func (b *Backend) sweep() {
	var expired []*conn
	b.mu.Lock()
	b.idle = slices.DeleteFunc(b.idle, func(c *conn) bool {
		old := c.expired()
		if old {
			expired = append(expired, c)
		}
		return old
	})
	if len(b.idle) > 0 {
		b.sweeper.Reset(idleLimit / 2)
	} else {
		b.sweeper = nil
	}
	b.mu.Unlock()
	for _, c := range expired {
		c.cut()
	}
}

// transport returns the transport for HTTP/2 without TLS.
func (b *Backend) transport() *http.Transport {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.h2c == nil {
		b.h2c = &http.Transport{
			Protocols:          new(http.Protocols),
			DisableCompression: true,
			IdleConnTimeout:    idleLimit,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				c, err := b.dial(ctx)
				if err != nil {
					return nil, err
				}
				return c, nil
			},
		}
		b.h2c.Protocols.SetUnencryptedHTTP2(true)
	}
	return b.h2c
}
