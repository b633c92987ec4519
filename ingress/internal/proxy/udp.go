package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// idleLimit ends a flow without datagrams. It is the kernel's limit for a tracked UDP stream.
	idleLimit   = 2 * time.Minute
	maxDatagram = 1 << 16
	// maxAllFlows limits the flows of all ports. Each takes one of the machine's 28,232 ephemeral ports, and without a
	// free one no program can ask a DNS server. A port's first flow is always allowed.
	maxAllFlows = 2 * maxClients
)

// allFlows counts the flows of all ports.
var allFlows atomic.Int32

// buffers are taken only when a datagram has arrived, so that waiting flows need little memory.
var buffers = sync.Pool{New: func() any { return new([maxDatagram]byte) }}

// flowKey identifies the datagrams of one client to one address of this node.
type flowKey struct {
	client netip.AddrPort
	// local is the kernel's control message with that address. Replies are sent with it, and so from that address.
	local string
}

// udpProxy has a socket towards the replicas for each flow.
type udpProxy struct {
	*Proxy
	conn *net.UDPConn

	mu    sync.Mutex
	flows map[flowKey]*net.UDPConn // guarded by mu
}

func (p *Proxy) listenUDP(ctx context.Context, at netip.AddrPort) error {
	packets, err := anyAddress().ListenPacket(ctx, "udp6", at.String())
	if err != nil {
		return err
	}
	conn := packets.(*net.UDPConn)
	raw, err := conn.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1) })
	}
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	p.listener = conn
	u := &udpProxy{Proxy: p, conn: conn, flows: map[flowKey]*net.UDPConn{}}
	p.running.Go(func() {
		for {
			err := receive(conn, func(data []byte, from flowKey) { u.sendOn(ctx, data, from) })
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				time.Sleep(errorPause)
			}
		}
	})
	return nil
}

// receive waits for one datagram and passes it to f.
func receive(conn *net.UDPConn, f func(data []byte, from flowKey)) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	waitErr := raw.Read(func(fd uintptr) bool {
		_, _, err = unix.Recvfrom(int(fd), nil, unix.MSG_PEEK)
		return err != unix.EAGAIN
	})
	if err := errors.Join(waitErr, err); err != nil {
		return err
	}
	b := buffers.Get().(*[maxDatagram]byte)
	defer buffers.Put(b)
	var control [64]byte
	n, controlLen, _, from, err := conn.ReadMsgUDPAddrPort(b[:], control[:])
	if err == nil {
		f(b[:n], flowKey{from, string(control[:controlLen])})
	}
	return err
}

// sendOn sends a client's datagram on. Errors lose the datagram, as on any network.
func (u *udpProxy) sendOn(ctx context.Context, data []byte, key flowKey) {
	u.mu.Lock()
	defer u.mu.Unlock()
	replica := u.flows[key]
	if replica == nil {
		// Most flows are one request and one response. So at the limit, a random one makes room.
		if len(u.flows) >= maxClients || allFlows.Load() >= maxAllFlows {
			for other, conn := range u.flows {
				conn.Close()
				delete(u.flows, other)
				allFlows.Add(-1)
				break
			}
		}
		conn, err := u.connect(key.client.Addr())
		if err != nil {
			return
		}
		replica = conn.(*net.UDPConn)
		u.flows[key] = replica
		allFlows.Add(1)
		u.running.Go(func() { u.reply(ctx, replica, key) })
	}
	_ = replica.SetDeadline(time.Now().Add(idleLimit))
	_, _ = replica.Write(data)
}

// reply sends the datagrams of a replica to its client, until the flow ends.
func (u *udpProxy) reply(ctx context.Context, replica *net.UDPConn, key flowKey) {
	defer replica.Close()
	defer context.AfterFunc(ctx, func() { replica.Close() })()
	send := func(data []byte, _ flowKey) {
		_, _, _ = u.conn.WriteMsgUDPAddrPort(data, []byte(key.local), key.client)
	}
	for receive(replica, send) == nil {
		_ = replica.SetDeadline(time.Now().Add(idleLimit))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.flows[key] == replica {
		delete(u.flows, key)
		allFlows.Add(-1)
	}
}
