package transport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// HTTPConfig configures the transport of [NewHTTP].
type HTTPConfig struct {
	// TLS returns the configuration for connections to the member on that node. It must verify that the peer is that
	// node.
	TLS func(nodeID string) *tls.Config
	// Dial opens a TCP connection, for tests; nil means the system's.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Logger may be nil.
	Logger *slog.Logger
}

// NewHTTP returns the transport that managers use. Each member holds one connection to each other member: an HTTP/1.1
// upgrade to [protocol.UpgradeStream] on the peer's cluster port, then length-prefixed messages in one direction. The
// peer sends on a connection of its own. A snapshot is the body of a POST request on a further connection, so that it
// does not delay heartbeats.
//
// Each peer has a bounded queue. A message that does not fit, or cannot be sent at once, is dropped and reported: raft
// repeats what matters. A lost connection is opened again at once, and then with growing pauses of up to half a second.
func NewHTTP(cfg HTTPConfig) Transport {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Dial == nil {
		cfg.Dial = dialer().DialContext
	}
	return &httpTransport{cfg: cfg, peers: map[uint64]*httpPeer{}, otherAddrs: map[string]string{}}
}

const (
	// WriteTimeout limits the time for one message or one response.
	WriteTimeout = 10 * time.Second
	// SnapshotTimeout ends the transfer of a snapshot that makes no progress.
	SnapshotTimeout = 30 * time.Second

	dialTimeout    = 2 * time.Second
	minBackoff     = 30 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
	maxQueuedBytes = 64 << 20
	maxQueued      = 8192
	maxFrame       = codec.MaxTxnBytes + 4<<20
)

// The paths and headers of requests between members.
const (
	PathStream   = protocol.PathRaft + "/stream"
	PathSnapshot = protocol.PathRaft + "/snapshot"

	// HeaderNode is the node of the sending member. The server must check it against the client certificate.
	HeaderNode = "Miniswarm-Raft-Node"
	// HeaderFrom and HeaderTo are the raft ids of sender and receiver.
	HeaderFrom = "Miniswarm-Raft-From"
	HeaderTo   = "Miniswarm-Raft-To"
	// HeaderAddr is the address at which the sender can be reached.
	HeaderAddr = "Miniswarm-Raft-Addr"
	// HeaderBoot identifies the run of the sender.
	HeaderBoot = "Miniswarm-Raft-Boot"
	// HeaderEpoch is the epoch of the sender's cluster. It is missing if the sender has no tables yet.
	HeaderEpoch = "Miniswarm-Raft-Epoch"
)

// userTimeout is how long the kernel repeats data that the peer does not acknowledge. Without it, TCP's own growing
// pauses decide when a peer is reached again after an interruption.
const userTimeout = 3 * time.Second

func dialer() *net.Dialer {
	return &net.Dialer{
		Timeout:         dialTimeout,
		Control:         setUserTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3},
	}
}

type httpTransport struct {
	cfg HTTPConfig

	mu         sync.Mutex // guards all below
	members    []protocol.Member
	peers      map[uint64]*httpPeer
	otherAddrs map[string]string // by node, from Meet
	ctx        context.Context   // that of Run, nil while Run does not run
	local      Local
	work       sync.WaitGroup
}

func (t *httpTransport) Attach(local Local) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.local = local
}

func (t *httpTransport) Run(ctx context.Context) error {
	t.mu.Lock()
	t.ctx = ctx
	t.updatePeersLocked()
	t.mu.Unlock()
	<-ctx.Done()
	t.mu.Lock()
	t.ctx = nil
	clear(t.peers)
	t.mu.Unlock()
	t.work.Wait()
	return nil
}

func (t *httpTransport) SetMembers(members []protocol.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.members = members
	t.updatePeersLocked()
}

func (t *httpTransport) Meet(m protocol.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.otherAddrs[m.NodeID] = m.Addr
}

// otherAddr returns the address of a member from Meet. ok is false if there is none that differs from m.Addr.
func (t *httpTransport) otherAddr(m protocol.Member) (addr string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	addr, ok = t.otherAddrs[m.NodeID]
	return addr, ok && addr != m.Addr
}

// updatePeersLocked starts and ends connections so that there is one to each other member.
func (t *httpTransport) updatePeersLocked() {
	if t.ctx == nil {
		return
	}
	self := t.local.Member().RaftID
	wanted := map[uint64]bool{}
	for _, m := range t.members {
		if m.RaftID == self {
			continue
		}
		wanted[m.RaftID] = true
		if p := t.peers[m.RaftID]; p != nil {
			if p.member.Addr == m.Addr && p.member.NodeID == m.NodeID {
				continue
			}
			p.stop()
		}
		ctx, stop := context.WithCancel(t.ctx)
		p := &httpPeer{t: t, member: m, local: t.local, stop: stop, wake: make(chan struct{}, 1), addr: m.Addr}
		t.peers[m.RaftID] = p
		t.work.Go(func() { p.run(ctx) })
	}
	for id, p := range t.peers {
		if !wanted[id] {
			delete(t.peers, id)
			delete(t.otherAddrs, p.member.NodeID)
			p.finish() // sends what is queued, such as the entry of the member's removal
		}
	}
}

func (t *httpTransport) Send(msgs []*raftpb.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range msgs {
		p := t.peers[m.GetTo()]
		switch {
		case m.GetType() == raftpb.MsgSnap && t.ctx == nil:
			t.local.SnapshotSent(m.GetTo(), ErrStopped)
		case m.GetType() == raftpb.MsgSnap:
			local, ctx := t.local, t.ctx
			t.work.Go(func() { local.SnapshotSent(m.GetTo(), t.sendSnapshot(ctx, local, p, m)) })
		case p == nil || !p.queue(m):
			t.local.Unreachable(m.GetTo())
		}
	}
}
