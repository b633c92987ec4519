package upstream

import (
	"net"
	"sync"
)

// corked has room for a large buffer with what HTTP and TLS add to it.
var corked = &pool{size: largeSize + 2*smallSize}

// Cork is a connection that can gather writes. TLS writes each 16 KiB on its own, and the kernel takes much less time
// for one large write: without this, a response of 1 MiB costs 14 % more CPU time (proxy.BenchmarkCost).
type Cork struct {
	net.Conn

	mu   sync.Mutex // guards the fields below; TLS also writes while it reads
	buf  *[]byte    // nil unless it holds
	held []byte
}

func (c *Cork) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buf == nil {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

func (c *Cork) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buf = corked.get()
	c.held = (*c.buf)[:0]
}

// release writes what was held.
func (c *Cork) release() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.Conn.Write(c.held)
	corked.put(c.buf)
	c.buf, c.held = nil, nil
	return err
}
