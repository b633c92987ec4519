package wireguard

import (
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// pinger sends pings inside the namespace. The peer's kernel responds to them. No method blocks.
type pinger struct{ fd int }

func openPinger(n *namespace, from netip.Addr) (*pinger, error) {
	p := &pinger{}
	err := n.do(func() (err error) {
		p.fd, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
		if err != nil {
			return err
		}
		// The buffer holds one round of a large cluster. With a smaller one, some peers need another round.
		_ = unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20)
		_ = unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20)
		if err = unix.Bind(p.fd, &unix.SockaddrInet4{Addr: from.As4()}); err != nil {
			p.close()
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a socket for pings: %w", err)
	}
	return p, nil
}

func (p *pinger) close() { unix.Close(p.fd) }

// send sends a ping whose IP packet has that size. A ping that cannot be sent counts as lost.
func (p *pinger) send(to netip.Addr, size int) {
	const headers = ipv4.HeaderLen + 8
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{Data: make([]byte, size-headers)}}
	if raw, err := m.Marshal(nil); err == nil {
		_ = unix.Sendto(p.fd, raw, 0, &unix.SockaddrInet4{Addr: to.As4()})
	}
}

// responses returns the size of the largest response from each address since the last call.
func (p *pinger) responses() map[netip.Addr]int {
	largest := map[netip.Addr]int{}
	var head [ipv4.HeaderLen + 1]byte
	for range 1 << 16 { // a flood must not hold up the caller
		size, _, err := unix.Recvfrom(p.fd, head[:], unix.MSG_TRUNC)
		if err != nil {
			break
		}
		if size >= smallPing && ipv4.ICMPType(head[ipv4.HeaderLen]) == ipv4.ICMPTypeEchoReply {
			from := netip.AddrFrom4([4]byte(head[12:16]))
			largest[from] = max(largest[from], size)
		}
	}
	return largest
}

// routeLimit returns the size of the largest packet that the tunnel can send to an endpoint without fragments, as far
// as this machine's kernel knows. It sends nothing.
func routeLimit(to netip.AddrPort) int {
	mtu, overhead, level, option := 1500, 60, unix.IPPROTO_IP, unix.IP_MTU
	if to.Addr().Is6() {
		overhead, level, option = 80, unix.IPPROTO_IPV6, unix.IPV6_MTU
	}
	if conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to)); err == nil {
		defer conn.Close()
		if raw, err := conn.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				if known, err := unix.GetsockoptInt(int(fd), level, option); err == nil {
					mtu = known
				}
			})
		}
	}
	return min(max(mtu-overhead, 512), deviceMTU) / padding * padding
}
