//go:build !unix

package localdaemon

import (
	"errors"
	"syscall"
)

// A client starts and stops no daemon.

func ownSession() *syscall.SysProcAttr { return nil }
func terminate(int) error              { return errors.ErrUnsupported }
