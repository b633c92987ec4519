package upstream

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LimitUnacknowledged makes the kernel close conn if sent data is not acknowledged within d (TCP_USER_TIMEOUT). 0
// restores the kernel's default. Linux also counts the time in which a busy peer accepts no data.
func LimitUnacknowledged(conn net.Conn, d time.Duration) {
	if s := socketOf(conn); s != nil {
		_ = s.raw.Control(func(fd uintptr) { // fails if conn is closed
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
		})
	}
}

// CanRead reports whether conn has data to read, or is open and may get some.
func CanRead(conn net.Conn) bool {
	s := socketOf(conn)
	return s != nil && s.raw.Control(s.peek) == nil && (s.n > 0 || s.err == unix.EAGAIN || s.err == unix.EINTR)
}

// InTransit reports whether conn has data that this side has not read, or that the peer has not acknowledged.
func InTransit(conn net.Conn) bool {
	var unread, unacknowledged int
	if s := socketOf(conn); s != nil {
		_ = s.raw.Control(func(fd uintptr) { // all three fail if conn is closed
			unread, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ)
			unacknowledged, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		})
	}
	return unread > 0 || unacknowledged > 0
}

// socket looks at what a connection has received, without reading it and without allocations.
type socket struct {
	raw  syscall.RawConn
	peek func(fd uintptr) // sets n and err
	n    int
	err  error
	one  [1]byte
}

// socketOf returns nil if conn has no socket.
func socketOf(conn net.Conn) *socket {
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	s := &socket{raw: raw}
	s.peek = func(fd uintptr) { s.n, _, s.err = unix.Recvfrom(int(fd), s.one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT) }
	return s
}

// quiet reports whether the connection is open and has nothing to read, as far as that can be known.
func (s *socket) quiet() bool {
	return s == nil || s.raw.Control(s.peek) == nil && s.err == unix.EAGAIN
}
