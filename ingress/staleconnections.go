package ingress

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/miniswarm/miniswarm/ingress/conntrack"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// staleConnections drops the tracked connections of one address family whose backends were removed. The kernel lists
// all connections for that, which takes long on a busy node. So while run is active, changes of routes do not wait.
// If a new replica gets a removed address before the search ends, the old connections stay. They then lead to a
// container that runs: it resets those of TCP, and serves those of UDP.
type staleConnections struct {
	log      *slog.Logger
	backends atomic.Pointer[[]netip.Addr] // sorted
	due      chan struct{}                // capacity 1; wakes run
	running  atomic.Bool
	// succeeded is the result of the last search. The first search and each retry happen in update: its caller gets the
	// error, and its thread is in the right network namespace to open the socket.
	succeeded atomic.Bool

	mu      sync.Mutex
	tracked *conntrack.Conn // guarded by mu
}

func newStaleConnections(log *slog.Logger, tracked *conntrack.Conn) *staleConnections {
	return &staleConnections{log: log, tracked: tracked, due: make(chan struct{}, 1)}
}

// keep sets the backends whose connections stay. Call it before the kernel sends connections to a new backend.
func (c *staleConnections) keep(backends []netip.Addr) { c.backends.Store(&backends) }

// update drops the stale connections, or wakes run to do so, if backends were removed or the last search has failed.
// Call it after the kernel has the new rules.
func (c *staleConnections) update(ctx context.Context, removed bool) error {
	if removed {
		pacing.Send(c.due)
	}
	if c.succeeded.Load() && (c.running.Load() || len(c.due) == 0) {
		return nil
	}
	select {
	case <-c.due:
	default:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dropLocked(ctx)
}

// run drops connections in the background until ctx ends.
func (c *staleConnections) run(ctx context.Context) {
	c.running.Store(true)
	defer c.running.Store(false)
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		c.mu.Lock()
		if c.succeeded.Load() {
			_ = c.dropLocked(ctx) // the next Apply or Verify tries again, and returns the error
		}
		c.mu.Unlock()
	}
}

func (c *staleConnections) dropLocked(ctx context.Context) error {
	// The backends are read after the connections were listed, because a backend may be added during the search.
	n, err := c.tracked.RetainFunc(ctx, func(backend netip.Addr) bool {
		_, found := slices.BinarySearchFunc(*c.backends.Load(), backend, netip.Addr.Compare)
		return found
	})
	if n > 0 {
		c.log.Debug("dropped connections to removed replicas", "connections", n,
			"todo", "nothing: this is normal after a replica has stopped")
	}
	c.succeeded.Store(err == nil)
	return err
}

func (c *staleConnections) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tracked.Close()
}
