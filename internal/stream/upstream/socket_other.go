//go:build !linux

package upstream

import (
	"errors"
	"net"
	"os"
	"time"
)

// LimitUnacknowledged does nothing on this system. The kernel's default applies.
func LimitUnacknowledged(net.Conn, time.Duration) {}

// CanRead returns false on this system: connections end without delivering unread data.
func CanRead(net.Conn) bool { return false }

// InTransit returns false on this system.
func InTransit(net.Conn) bool { return false }

type socket struct{ conn net.Conn }

func socketOf(conn net.Conn) *socket { return &socket{conn} }

// quiet reports whether the connection is open and has nothing to read. Otherwise it is no longer usable. A deadline
// that has passed would keep Read from looking at all.
func (s *socket) quiet() bool {
	_ = s.conn.SetReadDeadline(time.Now().Add(100 * time.Microsecond)) // if it fails, so does Read
	_, err := s.conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded) && s.conn.SetReadDeadline(time.Time{}) == nil
}
