package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// httpPeer sends messages to one other member.
type httpPeer struct {
	t      *httpTransport
	member protocol.Member
	local  Local
	stop   context.CancelFunc
	wake   pacing.Signal

	mu        sync.Mutex // guards all below
	addr      string     // where the next connection goes
	messages  []*raftpb.Message
	bytes     int
	connected bool
	finishing bool
}

// queue takes a message. It returns false if the message is dropped.
func (p *httpPeer) queue(m *raftpb.Message) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	size := messageSize(m)
	if !p.connected || len(p.messages) >= maxQueued || p.bytes+size > maxQueuedBytes {
		return false
	}
	p.messages = append(p.messages, m)
	p.bytes += size
	p.wake.Send()
	return true
}

// messageSize returns the approximate size of a message in memory.
func messageSize(m *raftpb.Message) int {
	n := 64
	for _, e := range m.Entries {
		n += 24 + len(e.Data)
	}
	return n
}

func (p *httpPeer) take() (msgs []*raftpb.Message, finishing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	msgs, p.messages, p.bytes = p.messages, nil, 0
	return msgs, p.finishing
}

// finish makes run return when the queue is empty.
func (p *httpPeer) finish() {
	p.mu.Lock()
	p.finishing = true
	p.mu.Unlock()
	p.wake.Send()
}

func (p *httpPeer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}

// switchAddr makes the next attempt use the member's other address, if one is known.
func (p *httpPeer) switchAddr() {
	other, known := p.t.otherAddr(p.member)
	p.mu.Lock()
	defer p.mu.Unlock()
	if known && p.addr == p.member.Addr {
		p.addr = other
	} else {
		p.addr = p.member.Addr
	}
}

func (p *httpPeer) setConnected(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.connected = on
	if !on {
		p.messages, p.bytes = nil, 0
	}
}

// run keeps a connection to the peer until ctx ends.
func (p *httpPeer) run(ctx context.Context) {
	defer p.stop()
	log := p.t.cfg.Logger
	pauses := retry.Pauses{Min: minBackoff, Max: maxBackoff}
	wasConnected := false // before this attempt
	refused := &refusals{}
	for ctx.Err() == nil {
		conn, err := p.connect(ctx)
		if err == nil {
			log.Debug("connected to manager", "node", p.member.NodeID, "addr", p.address())
			pauses.Reset()
			wasConnected, refused = true, &refusals{}
			p.setConnected(true)
			err = p.serve(ctx, conn)
			p.setConnected(false)
			conn.Close()
			if err == nil {
				return
			}
			p.local.Unreachable(p.member.RaftID)
			log.Debug("connection to manager lost", "node", p.member.NodeID, "addr", p.member.Addr, "err", err)
			continue // without a pause: the peer may be back already
		}
		if errors.Is(err, ErrRemoved) {
			log.Warn("this node lost its manager role", "peer", p.member.NodeID, "addr", p.member.Addr, "err", err,
				"todo", "nothing: this node becomes a worker automatically, unless it was removed from the cluster")
			p.local.Removed()
			return
		}
		if warn, lasting := refused.note(time.Now(), err); warn {
			log.Warn("another manager refuses this manager", "node", p.member.NodeID, "addr", p.address(),
				"since", lasting.Round(time.Second), "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this node")
		} else {
			log.Debug("cannot connect to manager", "node", p.member.NodeID, "addr", p.address(), "err", err)
		}
		p.switchAddr()
		if wasConnected {
			// The connection broke and cannot be opened again: the peer's process has probably exited.
			p.local.Gone(p.member.RaftID)
			wasConnected = false
		}
		if _, finishing := p.take(); finishing {
			return
		}
		pause := pauses.Next()
		retry.Sleep(ctx, pause/2+rand.N(pause))
	}
}

// connect opens a connection and upgrades it to a stream of messages.
func (p *httpPeer) connect(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	conn, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	err = p.askForStream(ctx, conn)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (p *httpPeer) dial(ctx context.Context) (net.Conn, error) {
	raw, err := p.t.cfg.Dial(ctx, "tcp", p.address())
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, p.t.cfg.TLS(p.member.NodeID))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

func (p *httpPeer) request(ctx context.Context, method, path string, body io.Reader) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+p.address()+path, body)
	if err != nil {
		return nil, err
	}
	self := p.local.Member()
	req.Header.Set(HeaderFrom, strconv.FormatUint(self.RaftID, 16))
	req.Header.Set(HeaderNode, self.NodeID)
	req.Header.Set(HeaderAddr, self.Addr)
	req.Header.Set(HeaderBoot, strconv.FormatUint(p.local.Boot(), 16))
	req.Header.Set(HeaderTo, strconv.FormatUint(p.member.RaftID, 16))
	if epoch, known := p.local.Epoch(); known {
		req.Header.Set(HeaderEpoch, strconv.FormatUint(epoch, 16))
	}
	return req, nil
}

// askForStream upgrades conn. The peer sends nothing after its response, so no buffer holds further data.
func (p *httpPeer) askForStream(ctx context.Context, conn net.Conn) error {
	req, err := p.request(ctx, http.MethodGet, PathStream, nil)
	if err != nil {
		return err
	}
	_, refusal, err := upgrade.Ask(conn, req, protocol.UpgradeStream)
	if refusal != nil {
		return responseError(refusal)
	}
	return err
}

// serve writes messages to the connection. It returns an error when the connection breaks, and nil when ctx is done or
// the peer has finished.
func (p *httpPeer) serve(ctx context.Context, conn net.Conn) error {
	broken := make(chan error, 1)
	var reader sync.WaitGroup
	// The peer sends nothing, so the read ends only when the connection does.
	reader.Go(func() {
		_, err := conn.Read(make([]byte, 1))
		if err == nil {
			err = errors.New("the manager sent unexpected data")
		}
		broken <- err
	})
	defer reader.Wait()
	defer conn.Close()
	w := bufio.NewWriterSize(conn, 64<<10)
	messages := MessageWriter{}
	for {
		select {
		case <-p.wake:
		case err := <-broken:
			return err
		case <-ctx.Done():
			return nil
		}
		msgs, finishing := p.take()
		conn.SetWriteDeadline(time.Now().Add(WriteTimeout))
		for _, m := range msgs {
			if err := messages.Write(w, m); err != nil {
				return err
			}
		}
		if err := w.Flush(); err != nil {
			return err
		}
		if finishing {
			return nil
		}
	}
}
