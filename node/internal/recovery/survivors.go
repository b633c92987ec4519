package recovery

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// connectTimeout is short, because every recovery from machines that are off takes that much longer.
	connectTimeout = time.Second
	// responseTimeout leaves time for the daemon of a busy machine.
	responseTimeout = 5 * time.Second
)

// Survivors finds the other managers that are still alive. Their containers run, so a recovery must not start these a
// second time. It asks once, however often a recovery is planned.
type Survivors struct {
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Idle also asks the managers that run no tasks. They keep their workers running.
	Idle  bool
	alive map[string]bool // by node id; nil until they were asked
}

// find returns the managers other than self that may run tasks and respond. A nil Survivors finds none.
func (s *Survivors) find(ctx context.Context, snap *cluster.Snapshot, self string) map[string]bool {
	if s == nil {
		return nil
	}
	if s.alive != nil {
		return s.alive
	}
	s.alive = map[string]bool{}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for n := range snap.Nodes() {
		if n.ID == self || n.ManagerAddr == "" || !s.Idle && !mayRunTasks(n) {
			continue
		}
		asking.Go(func() {
			alive := s.responds(ctx, n)
			mu.Lock()
			defer mu.Unlock()
			s.alive[n.ID] = alive
		})
	}
	asking.Wait()
	return s.alive
}

// responds reports whether the manager is at its address. Its certificate is not verified, because the root CA may have
// changed since a backup. Nothing is sent, and a false response causes only a wait that a person can end.
func (s *Survivors) responds(ctx context.Context, n *cluster.Node) bool {
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := s.Dial(connecting, "tcp", n.ManagerAddr)
	if err != nil {
		return false
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true})
	return conn.HandshakeContext(ctx) == nil && conn.ConnectionState().PeerCertificates[0].Subject.CommonName == n.ID
}
