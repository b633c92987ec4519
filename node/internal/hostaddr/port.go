package hostaddr

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// ProbePort returns an error if this machine cannot listen on an address now. For setting, see [ListenError].
func ProbePort(addr, setting string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return ListenError(err, setting)
	}
	return l.Close()
}

// ListenError adds a hint to the error of a failed net.Listen on the cluster port. setting names what changes the
// address.
func ListenError(err error, setting string) error {
	advice := "choose another address or port"
	switch {
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		advice = "this machine does not have that address: choose one that it has"
	case errors.Is(err, syscall.EADDRINUSE):
		advice = "another process may use the port: choose another one"
	case errors.Is(err, syscall.EACCES):
		advice = "ports below 1024 need a daemon that runs as root: choose another port"
	}
	return fmt.Errorf("cannot listen on the cluster port: %w; %s with %s", err, advice, setting)
}
