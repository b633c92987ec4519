package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// network connects the hosts with connections that behave like TCP. Data arrives in order and with a delay. While a
// path is cut, data waits for retransmission. When a process ends, its connections are reset; a machine without power
// sends nothing.
type network struct {
	mu    sync.Mutex // guards all below, and the pipes of all connections
	rand  *rand.Rand
	cut   map[[2]int]int // from, to: number of faults that cut this path
	delay time.Duration  // maximum, in one direction
	reset float64        // probability that a write breaks the connection
	ports map[string]*listener
	conns map[*conn]struct{}
}

func newNetwork(seed uint64) *network {
	return &network{rand: rand.New(rand.NewPCG(seed, 100)), cut: map[[2]int]int{}, ports: map[string]*listener{},
		conns: map[*conn]struct{}{}}
}

// changeCut adds a cut of the path from one host to another (by 1), or removes it (by -1).
func (n *network) changeCut(from, to, by int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]int{from, to}] += by
	for c := range n.conns {
		if c.host == to && c.peer.host == from {
			c.changed.Broadcast()
		}
	}
}

func (n *network) isCut(from, to int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isCutLocked(from, to)
}

func (n *network) isCutLocked(from, to int) bool { return n.cut[[2]int{from, to}] > 0 }

func (n *network) setFaults(delay time.Duration, reset float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay, n.reset = delay, reset
}

// closeHost closes all connections of a host. The peers get a reset if tell is set and the path is open.
func (n *network) closeHost(host int, tell bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.host != host {
			continue
		}
		c.breakLocked()
		if tell && !n.isCutLocked(host, c.peer.host) {
			c.peer.breakLocked()
		}
	}
}

// address returns the address of a host's cluster port.
func address(host int) string { return fmt.Sprintf("10.0.0.%d:2377", host+1) }

// listen opens the cluster port of a host.
func (n *network) listen(host int) *listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{n: n, host: host, incoming: make(chan net.Conn, 128), closed: make(chan struct{})}
	n.ports[address(host)] = l
	return l
}

// dial opens a connection from a host. This takes a round trip.
func (n *network) dial(ctx context.Context, from int, addr string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	for range 3 { // SYN, and its repetitions
		n.mu.Lock()
		l, delay, reachable := n.ports[addr], n.delayLocked(), false
		if l != nil {
			reachable = !n.isCutLocked(from, l.host) && !n.isCutLocked(l.host, from)
		}
		n.mu.Unlock()
		if reachable {
			if err := pause(ctx, 2*delay); err != nil {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
			}
			return n.connect(from, addr, refused)
		}
		if err := pause(ctx, time.Second); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
}

func (n *network) connect(from int, addr string, refused error) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.ports[addr]
	if l == nil {
		return nil, refused
	}
	ours, theirs := n.newConn(from), n.newConn(l.host)
	ours.peer, theirs.peer = theirs, ours
	select {
	case l.incoming <- theirs:
	default:
		return nil, refused
	}
	n.conns[ours], n.conns[theirs] = struct{}{}, struct{}{}
	return ours, nil
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// delayLocked draws a delay.
func (n *network) delayLocked() time.Duration {
	if n.delay == 0 {
		return 200 * time.Microsecond
	}
	return time.Duration(n.rand.Int64N(int64(n.delay)))
}

// listener is a host's cluster port.
type listener struct {
	n        *network
	host     int
	incoming chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the port. Later dials time out, as with a machine that is off.
func (l *listener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.n.mu.Lock()
		defer l.n.mu.Unlock()
		if l.n.ports[address(l.host)] == l {
			delete(l.n.ports, address(l.host))
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return tcpAddr(l.host) }

func tcpAddr(host int) net.Addr {
	return &net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(host+1)), Port: 2377}
}

// window is how much data may be in transit before a writer blocks.
const window = 256 << 10

type chunk struct {
	data []byte
	at   time.Time // when it arrives
}

// conn is one end of a connection. All fields below n are guarded by n.mu.
type conn struct {
	n                           *network
	host                        int
	peer                        *conn
	received                    []chunk // sent by the peer and not read yet
	size                        int
	lastArrival                 time.Time // arrival of the last chunk
	eof                         bool      // the peer has closed the connection
	closed                      bool
	broken                      error
	readDeadline, writeDeadline time.Time
	changed                     *sync.Cond // the state may have changed
}

func (n *network) newConn(host int) *conn {
	return &conn{n: n, host: host, changed: sync.NewCond(&n.mu)}
}

// breakLocked resets this end.
func (c *conn) breakLocked() {
	c.broken = syscall.ECONNRESET
	delete(c.n.conns, c)
	c.changed.Broadcast()
}

// wakeLocked wakes the waiting readers and writers at a time.
func (c *conn) wakeLocked(at time.Time) *time.Timer {
	return time.AfterFunc(time.Until(at), func() {
		c.n.mu.Lock()
		defer c.n.mu.Unlock()
		c.changed.Broadcast()
	})
}

func past(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

func (c *conn) Read(p []byte) (int, error) {
	n := c.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.broken != nil:
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: c.broken}
		case past(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case n.isCutLocked(c.peer.host, c.host): // wait until the path is open again
		case len(c.received) > 0 && !time.Now().Before(c.received[0].at):
			k := copy(p, c.received[0].data)
			if c.received[0].data = c.received[0].data[k:]; len(c.received[0].data) == 0 {
				c.received = c.received[1:]
			}
			c.size -= k
			c.peer.changed.Broadcast()
			return k, nil
		case len(c.received) == 0 && c.eof:
			return 0, io.EOF
		}
		at := c.readDeadline
		if len(c.received) > 0 && c.received[0].at.After(time.Now()) && (at.IsZero() || c.received[0].at.Before(at)) {
			at = c.received[0].at
		}
		c.waitLocked(at)
	}
}

// waitLocked waits until the state changes or a time is reached.
func (c *conn) waitLocked(at time.Time) {
	if !at.IsZero() {
		defer c.wakeLocked(at).Stop()
	}
	c.changed.Wait()
}

func (c *conn) Write(p []byte) (int, error) {
	n := c.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reset > 0 && n.rand.Float64() < n.reset {
		c.breakLocked()
		c.peer.breakLocked()
	}
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.broken != nil:
			return 0, &net.OpError{Op: "write", Net: "tcp", Err: c.broken}
		case past(c.writeDeadline):
			return 0, os.ErrDeadlineExceeded
		case c.peer.closed:
			return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
		case c.peer.size < window:
			at := time.Now().Add(n.delayLocked())
			if at.Before(c.peer.lastArrival) {
				at = c.peer.lastArrival
			}
			c.peer.lastArrival = at
			c.peer.received = append(c.peer.received, chunk{append([]byte(nil), p...), at})
			c.peer.size += len(p)
			c.peer.changed.Broadcast()
			return len(p), nil
		}
		c.waitLocked(c.writeDeadline)
	}
}

func (c *conn) Close() error {
	n := c.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if !c.closed {
		c.closed, c.peer.eof = true, true
		delete(n.conns, c)
		c.changed.Broadcast()
		c.peer.changed.Broadcast()
	}
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return tcpAddr(c.host) }
func (c *conn) RemoteAddr() net.Addr { return tcpAddr(c.peer.host) }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.readDeadline = t
	c.changed.Broadcast()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.writeDeadline = t
	c.changed.Broadcast()
	return nil
}
