package upstream

import (
	"bufio"
	"errors"
	"math"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"
)

// maxHead limits the size of a backend's response headers.
const maxHead = 1 << 20

var errLongHead = errors.New("the response headers exceed 1 MiB")

// Lost reports whether an error of Send means that the backend's machine no longer responds, or that [Backend.Cut] was
// called. The request is then not to blame.
func Lost(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ETIMEDOUT) ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// conn is a connection to a backend. One request at a time owns it; only cut and Write are for other goroutines.
type conn struct {
	net.Conn
	socket *socket
	reader *bufio.Reader // reads from the conn itself
	cut    func()        // closes it

	left         int64     // bytes that Read may still return
	received     bool      // something has arrived for this request
	failure      error     // of Read; the parser of responses does not always pass it on
	lastResponse time.Time // when the last headers arrived

	livenessDelay time.Duration // see watch
	probing       bool
}

func newConn(nc net.Conn, b *Backend) *conn {
	c := &conn{Conn: nc, socket: socketOf(nc), left: math.MaxInt64}
	c.reader = bufio.NewReader(c)
	c.cut = sync.OnceFunc(func() {
		_ = nc.Close() // nothing that was written is still needed
		b.forget(c)
	})
	return c
}

func (c *conn) Close() error {
	c.cut()
	return nil
}

func (c *conn) expired() bool { return time.Since(c.lastResponse) >= idleLimit }

func (c *conn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		c.failure = errLongHead
		return 0, c.failure
	}
	n, err := c.Conn.Read(p)
	if c.livenessDelay > 0 && errors.Is(err, os.ErrDeadlineExceeded) {
		c.probing = true
		c.probe(c.livenessDelay, 2*c.livenessDelay)
		_ = c.SetReadDeadline(time.Time{}) // if it fails, so does Read
		n, err = c.Conn.Read(p)
	}
	c.left -= int64(n)
	c.received = c.received || n > 0
	if err != nil {
		c.failure = err
	}
	return n, err
}

// watch makes Read fail if, after it has waited for delay ([Options.LivenessDelay]), the backend's machine
// acknowledges nothing for twice as long. A slow program does not count, because its kernel still responds. Most
// responses come sooner, and cost no call of the kernel.
func (c *conn) watch(delay time.Duration) {
	c.livenessDelay = delay
	_ = c.SetReadDeadline(time.Now().Add(delay)) // if it fails, so does Read
}

// unwatch ends watch. What can no longer be repeated should survive a short failure of the network.
func (c *conn) unwatch() {
	if c.probing {
		c.probe(0, 0)
	}
	_ = c.SetReadDeadline(time.Time{}) // if it fails, so does Read
	c.livenessDelay, c.probing = 0, false
}

// probe sets how often the kernel sends keepalive probes to an idle peer, and how long it waits for any
// acknowledgement. Zeros are the defaults.
func (c *conn) probe(every, limit time.Duration) {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: every, Interval: every}) // as above
		LimitUnacknowledged(tcp, limit)
	}
}

// readHead reads the status line and headers of the next response to r.
func (c *conn) readHead(r *http.Request) (*http.Response, error) {
	c.left = maxHead
	resp, err := http.ReadResponse(c.reader, r)
	c.left, c.lastResponse = math.MaxInt64, time.Now()
	if c.failure != nil {
		return nil, c.failure
	}
	return resp, err
}
