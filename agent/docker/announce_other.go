//go:build !linux

package docker

import (
	"errors"
	"net/netip"
)

// Announce needs Linux.
func Announce(string, int, []netip.Addr) error { return errors.ErrUnsupported }
