//go:build !linux

package caller

import (
	"errors"
	"net"
)

func peerOf(net.Conn) (pid, uid int, err error) { return 0, 0, errors.ErrUnsupported }
