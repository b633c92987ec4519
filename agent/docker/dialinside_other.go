//go:build !linux

package docker

import (
	"context"
	"errors"
	"net"
)

// DialInside needs Linux.
func DialInside(context.Context, string, int, uint16) (*net.TCPConn, error) {
	return nil, errors.ErrUnsupported
}
