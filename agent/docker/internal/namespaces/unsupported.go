//go:build !linux

package namespaces

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"

	"github.com/docker/docker/api/types/container"
)

// Stat needs Linux.
func Stat(container.InspectResponse, string) (fs.FileInfo, error) {
	return nil, errors.ErrUnsupported
}

// ReplaceSocket needs Linux.
func ReplaceSocket(container.InspectResponse, string, container.MountPoint) error {
	return errors.ErrUnsupported
}

// Announce needs Linux.
func Announce(string, int, []netip.Addr) error { return errors.ErrUnsupported }

// DialInside needs Linux.
func DialInside(context.Context, string, int, uint16) (*net.TCPConn, error) {
	return nil, errors.ErrUnsupported
}
