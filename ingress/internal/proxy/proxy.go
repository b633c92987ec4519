// Package proxy passes IPv6 clients of a published port on to the same port at an IPv4 loopback address. There the
// kernel chooses a replica as for any IPv4 client. It serves ports whose replicas do not listen on IPv6.
package proxy

import (
	"context"
	"errors"
	"hash/fnv"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Dial connects from an address of this machine to another one. network is tcp4 or udp4.
type Dial func(ctx context.Context, network string, from netip.Addr, to netip.AddrPort) (net.Conn, error)

// DialFrom is the usual [Dial].
func DialFrom(ctx context.Context, network string, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	local := netip.AddrPortFrom(from, 0)
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(local)}
	if network == "udp4" {
		d.LocalAddr = net.UDPAddrFromAddrPort(local)
	}
	return d.DialContext(ctx, network, to.String())
}

// substituteAddr returns the loopback address from which a client is passed on, the same on every node. If all clients
// had one address, a port that balances by source would send them all to one replica.
func substituteAddr(client netip.Addr) netip.Addr {
	h := fnv.New32a()
	h.Write(client.AsSlice())
	n := h.Sum32()
	return netip.AddrFrom4([4]byte{127, 64 | byte(n>>16)%64, byte(n >> 8), byte(n)})
}

const (
	// maxClients limits the TCP connections or UDP flows of a port, so that clients cannot use up the daemon's file
	// descriptors.
	maxClients = 4096
	// dialLimit outlasts the time that connections wait while a service's only replica is replaced: the first SYN after
	// 30 s is sent at 31 s, or at 35 s since Linux 6.5.
	dialLimit = 40 * time.Second
	// errorPause follows a transient error, such as too many open files.
	errorPause = 50 * time.Millisecond
)

// Proxy serves one port.
type Proxy struct {
	listener io.Closer
	connect  func(client netip.Addr) (net.Conn, error)
	cancel   context.CancelFunc
	running  sync.WaitGroup
	admits   atomic.Bool
}

// Listen serves an IPv6 address, which may be :: or one that the machine does not have yet. protocol is tcp or udp.
// It turns clients away until [Proxy.Admit] is called.
func Listen(protocol string, at, to netip.AddrPort, dial Dial) (*Proxy, error) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{cancel: cancel}
	p.connect = func(client netip.Addr) (net.Conn, error) {
		if !p.admits.Load() {
			return nil, syscall.ECONNREFUSED
		}
		ctx, cancel := context.WithTimeout(ctx, dialLimit)
		defer cancel()
		return dial(ctx, protocol+"4", substituteAddr(client), to)
	}
	listen := p.listenTCP
	if protocol == "udp" {
		listen = p.listenUDP
	}
	if err := listen(ctx, at); err != nil {
		cancel()
		return nil, err
	}
	return p, nil
}

// Admit begins to pass clients on. Call it once the firewall filters the port.
func (p *Proxy) Admit() { p.admits.Store(true) }

// Close releases the port, ends all connections and waits.
func (p *Proxy) Close() {
	p.listener.Close()
	p.cancel()
	p.running.Wait()
}

// anyAddress listens also on an address that the machine does not have.
func anyAddress() *net.ListenConfig {
	return &net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		set := func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) }
		if failed := c.Control(set); failed != nil {
			return failed
		}
		return err
	}}
}

func (p *Proxy) listenTCP(ctx context.Context, at netip.AddrPort) error {
	listener, err := anyAddress().Listen(ctx, "tcp6", at.String())
	if err != nil {
		return err
	}
	l := listener.(*net.TCPListener)
	p.listener = l
	clients := make(chan struct{}, maxClients)
	p.running.Go(func() {
		for {
			switch client, err := l.AcceptTCP(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(errorPause)
			case len(clients) == maxClients:
				reset(client)
			default:
				clients <- struct{}{}
				p.running.Go(func() { p.serve(ctx, client); <-clients })
			}
		}
	})
	return nil
}

// serve copies in both directions. It forwards EOF as EOF, and an error as a TCP reset.
func (p *Proxy) serve(ctx context.Context, client *net.TCPConn) {
	defer client.Close()
	conn, err := p.connect(client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr())
	if err != nil {
		reset(client)
		return
	}
	defer conn.Close()
	replica := conn.(*net.TCPConn)
	abort := func() { reset(client); reset(replica) }
	defer context.AfterFunc(ctx, abort)()
	var upload sync.WaitGroup
	defer upload.Wait()
	upload.Go(func() {
		// A replica that has stopped reading may have sent a response, which must still reach the client.
		if _, err := io.Copy(replica, client); err != nil {
			_ = replica.SetReadDeadline(time.Now().Add(time.Second))
		} else {
			_ = replica.CloseWrite()
		}
	})
	if _, err := io.Copy(client, replica); err != nil || client.CloseWrite() != nil {
		abort()
	}
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	c.Close()
}
