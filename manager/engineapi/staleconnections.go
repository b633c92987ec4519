package engineapi

import (
	"net/http"
	"sync"
	"time"
)

// trustedIdle is how long idle connections are safe to reuse: no leader reboots and is elected again that quickly.
const trustedIdle = time.Second

// staleConnections keeps forwarded writes off pooled connections that predate a reboot of the leader. Such a connection
// fails at its next use. A read is then retried, but a write cannot be, because it may have arrived.
type staleConnections struct {
	mu         sync.Mutex
	lastChange time.Time // guarded by mu
}

// dropBefore closes the idle connections of a transport, unless the request only reads or closely follows another
// write.
func (s *staleConnections) dropBefore(method string, transport http.RoundTripper, now time.Time) {
	pool, ok := transport.(interface{ CloseIdleConnections() })
	if !ok || method == http.MethodGet || method == http.MethodHead {
		return
	}
	s.mu.Lock()
	last := s.lastChange
	s.lastChange = now
	s.mu.Unlock()
	if now.Sub(last) > trustedIdle {
		pool.CloseIdleConnections()
	}
}
