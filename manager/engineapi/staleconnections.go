package engineapi

import (
	"net/http"
	"sync"
	"time"
)

// trustedIdle is less than a leader needs to lose its power, boot, and be elected again.
const trustedIdle = time.Second

// staleConnections keeps changes off connections that the leader has forgotten in a reboot. Such a connection fails at
// its next use. A read is then repeated, but a change cannot be, because nobody knows whether it has arrived.
type staleConnections struct {
	mu         sync.Mutex
	lastChange time.Time // guarded by mu
}

// dropBefore closes the idle connections of a transport, unless the request only reads or closely follows a change.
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
