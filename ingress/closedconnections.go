package ingress

import (
	"context"
	"net/netip"
	"sync"

	"github.com/miniswarm/miniswarm/ingress/conntrack"
)

// closedConnections has a socket and a lock of its own, so that containers that stop do not delay changes of routes.
type closedConnections struct {
	mu      sync.Mutex
	tracked conntrack.Conn
}

// ForgetClosed removes the closed connections to the addresses of a drained container from conntrack. Call it before
// the container stops. Otherwise the engine removes them, and names each by the client's address and port. If the client
// uses that port again at this moment, the engine removes its new connection to another replica, which is then reset.
func (m *Mesh) ForgetClosed(ctx context.Context, addrs []netip.Addr) error {
	m.closed.mu.Lock()
	defer m.closed.mu.Unlock()
	return m.closed.tracked.ForgetClosed(ctx, addrs)
}

func (c *closedConnections) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tracked.Close()
}
