package node

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/role"
)

const (
	dialTimeout = 2 * time.Second
	// maxTransports is far more than a cluster has managers. Beyond it, most pools are those of removed ones.
	maxTransports = 32
)

// newManagerTransport returns a transport to the cluster port of one manager, or of any manager if nodeID is "".
func newManagerTransport(creds *identity.Store, nodeID string) *http.Transport {
	return &http.Transport{
		TLSClientConfig:     identity.ClientTLS(creds, identity.Manager, nodeID, "http/1.1"),
		TLSHandshakeTimeout: 5 * time.Second,
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute,
	}
}

// joinRaft asks the leader to add this node to the raft group, or to save its new address: see [role.Join].
func (n *Node) joinRaft(
	ctx context.Context, managers func() []protocol.ManagerAddr, req protocol.JoinRequest,
) (*protocol.JoinResponse, error) {
	client := &http.Client{Transport: newManagerTransport(n.credentials, "")}
	return role.Join(ctx, client, managers, req)
}

// transports keeps one connection pool for each manager that requests are forwarded to.
type transports struct {
	node *Node

	mu  sync.Mutex
	all map[string]*http.Transport // guarded by mu; by node id
}

func (t *transports) to(nodeID string) *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	tr := t.all[nodeID]
	if tr == nil {
		if len(t.all) >= maxTransports {
			clear(t.all) // their idle connections time out
		}
		tr = newManagerTransport(t.node.credentials, nodeID)
		t.all[nodeID] = tr
	}
	return tr
}

func (t *transports) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, tr := range t.all {
		tr.CloseIdleConnections()
	}
}

// redialInterval is how often another connection is tried while a manager does not respond. The kernel repeats a lost
// SYN only after a second. That is a third of the time after which an unreachable node is Down.
const redialInterval = 200 * time.Millisecond

// dialRepeatedly calls dial every redialInterval until one call ends, and returns its result. Earlier calls go on
// meanwhile, because the way to the manager may only be long.
func dialRepeatedly(ctx context.Context, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	ended := make(chan result, 1)
	for {
		attempts.Go(func() {
			conn, err := dial(ctx)
			first.Do(func() {
				ended <- result{conn, err}
				conn = nil
			})
			if conn != nil {
				conn.Close()
			}
		})
		select {
		case r := <-ended:
			return r.conn, r.err
		case <-time.After(redialInterval):
		}
	}
}
