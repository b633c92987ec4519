package leaderconn

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// SetUserTimeout makes the kernel close a TCP connection whose sent data is not acknowledged within limit
// (TCP_USER_TIMEOUT). A leader whose machine has lost power closes no connection, and the kernel's default is about 15
// minutes. Errors are ignored: without the option, missing heartbeats end the session.
func SetUserTimeout(conn net.Conn, limit time.Duration) {
	if s, ok := conn.(*upgrade.Conn); ok {
		conn = s.Conn
	}
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}
