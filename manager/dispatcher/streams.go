package dispatcher

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// This file lets the leader open a byte stream to an agent, although workers accept no connections. The leader sends a
// request over the node's session (its control connection), and the agent connects back with the request's id.

// dialTimeout is how long an agent has to open a requested stream.
const dialTimeout = 5 * time.Second

// pendingStream is a stream that an agent was asked for and has not opened yet.
type pendingStream struct {
	session   *session
	lasting   bool              // see WithLastingStreams
	result    chan streamResult // capacity 1
	abandoned bool              // guarded by the dispatcher's mu; the caller of Dial has returned
}

type streamResult struct {
	conn net.Conn
	err  error
}

// nodeStream is a stream that an agent has opened. It ends when the node is Down, so that callers do not wait for a
// node that has lost its power.
type nodeStream struct {
	net.Conn
	session *session
}

type lastingKey struct{}

// WithLastingStreams returns a context with which [Dispatcher.Dial] opens streams that outlast even a time in which the
// node is Down. The caller must notice by other means if the node has failed.
func WithLastingStreams(ctx context.Context) context.Context {
	return context.WithValue(ctx, lastingKey{}, true)
}

// CloseWrite closes the writing half of the stream; reading continues.
func (s *nodeStream) CloseWrite() error { return upgrade.CloseWrite(s.Conn) }

func (s *nodeStream) Close() error {
	s.session.d.forgetStream(s)
	return s.Conn.Close()
}

// Dial opens a stream to the agent of a node, which responds to HTTP requests on it (see [protocol.StreamRequest]). The
// caller closes the stream. The stream has a CloseWrite method, and fails when the node is Down.
func (d *Dispatcher) Dial(ctx context.Context, nodeID string) (net.Conn, error) {
	d.awaitFirstSession(ctx, nodeID)
	if n := d.cfg.Store.Snapshot().Node(nodeID); n != nil && n.TooOld() {
		return nil, fmt.Errorf("node %s runs miniswarm %s, which is too old for this cluster; upgrade it",
			n.Description.Hostname, n.FeatureLevel().Version())
	}
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, fmt.Errorf("timed out after %s", dialTimeout))
	defer cancel()
	id := d.cfg.IDs.Next()
	d.mu.Lock()
	s := d.sessions[nodeID]
	if s == nil {
		d.mu.Unlock()
		return nil, fmt.Errorf("node %s is not available", nodeID)
	}
	p := &pendingStream{session: s, lasting: ctx.Value(lastingKey{}) != nil, result: make(chan streamResult, 1)}
	d.pending[id] = p
	d.mu.Unlock()
	s.request(protocol.ToAgent{Stream: &protocol.StreamRequest{ID: id}, StreamLasts: p.lasting})
	select {
	case r := <-p.result:
		return r.conn, r.err
	case <-ctx.Done():
	}
	d.mu.Lock()
	delete(d.pending, id)
	p.abandoned = true
	d.mu.Unlock()
	select {
	case r := <-p.result: // the stream was opened at the last moment
		return r.conn, r.err
	default:
		return nil, fmt.Errorf("node %s does not answer: %w", nodeID, context.Cause(ctx))
	}
}

// awaitFirstSession waits for a node that is still looking for this leader after an election. Such a node is Ready, so
// a command that needs it must not fail.
func (d *Dispatcher) awaitFirstSession(ctx context.Context, nodeID string) {
	for time.Since(d.created) < dialTimeout {
		n := d.cfg.Store.Snapshot().Node(nodeID)
		d.mu.Lock()
		expected := d.sessions[nodeID] == nil && d.heard[nodeID].IsZero() && !d.closing
		d.mu.Unlock()
		if !expected || n == nil || n.Status.State == swarm.NodeStateDown {
			return
		}
		if !retry.Sleep(ctx, minCheckInterval) {
			return
		}
	}
}

// ServeStream upgrades the request of a node to the stream with this id, for which the node was asked. The caller has
// verified the node's certificate. ServeStream returns at once; the stream belongs to the caller of Dial.
func (d *Dispatcher) ServeStream(w http.ResponseWriter, _ *http.Request, nodeID, id string) {
	p := d.takePending(nodeID, id)
	if p == nil {
		http.Error(w, "this manager is not waiting for connection "+id+" from node "+nodeID+
			"; usually the command that needed it was canceled or timed out first", http.StatusNotFound)
		return
	}
	conn, err := acceptUpgrade(w)
	if err != nil {
		p.result <- streamResult{err: err}
		return
	}
	_ = conn.SetDeadline(time.Time{})
	if !d.deliver(p, &nodeStream{Conn: conn, session: p.session}) {
		_ = conn.Close()
	}
}

// TakeStream is [Dispatcher.ServeStream] for the agent in this process. It reports whether it has taken conn.
func (d *Dispatcher) TakeStream(conn net.Conn, nodeID, id string) bool {
	p := d.takePending(nodeID, id)
	return p != nil && d.deliver(p, &nodeStream{Conn: conn, session: p.session})
}

// takePending returns nil unless the node was asked for that stream.
func (d *Dispatcher) takePending(nodeID, id string) *pendingStream {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.pending[id]
	if p == nil || p.session.nodeID != nodeID {
		return nil
	}
	delete(d.pending, id)
	return p
}

// deliver hands a stream to the caller of Dial. It returns false if the caller has returned or the session has ended.
func (d *Dispatcher) deliver(p *pendingStream, s *nodeStream) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sessions[p.session.nodeID] != p.session {
		p.result <- streamResult{err: p.session.errDisconnected()}
		return false
	}
	if p.abandoned {
		return false
	}
	if !p.lasting {
		d.streams[s] = p.session
	}
	p.result <- streamResult{conn: s}
	return true
}

func (d *Dispatcher) forgetStream(s *nodeStream) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.streams, s)
}

// endStreams ends the pending streams of a session that has ended. Its open ones wait for the node's next session: an
// agent replaces its session during a gap in the network, which the streams' own connections survive.
func (d *Dispatcher) endStreams(s *session) {
	d.mu.Lock()
	for id, p := range d.pending {
		if p.session == s {
			delete(d.pending, id)
			p.result <- streamResult{err: s.errDisconnected()}
		}
	}
	d.mu.Unlock()
	left, mayReturn := d.handOverStreams(s)
	for len(left) > 0 && mayReturn {
		time.Sleep(minCheckInterval)
		left, mayReturn = d.handOverStreams(s)
	}
	for _, st := range left {
		_ = st.Close()
	}
}

// handOverStreams gives the streams of a session that has ended to the next session of the same daemon. It returns the
// streams that are left, and whether such a session may still come.
func (d *Dispatcher) handOverStreams(s *session) (left []*nodeStream, mayReturn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next, n := d.sessions[s.nodeID], d.cfg.Store.Snapshot().Node(s.nodeID)
	for st, owner := range d.streams {
		switch {
		case owner != s:
		case next != nil && next.instance == s.instance:
			d.streams[st] = next
		default:
			left = append(left, st)
		}
	}
	isGone := n == nil || n.Status.State == swarm.NodeStateDown
	return left, next == nil && !isGone && !d.closing
}
