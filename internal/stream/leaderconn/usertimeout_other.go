//go:build !linux

package leaderconn

import (
	"net"
	"time"
)

// SetUserTimeout does nothing on this system: missing heartbeats end the session.
func SetUserTimeout(net.Conn, time.Duration) {}
