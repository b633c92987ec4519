package hostaddr

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// ProbePort returns an error if this machine cannot listen on an address now.
func ProbePort(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return ListenError(err)
	}
	return l.Close()
}

// ListenError adds advice to the error of a failed net.Listen on the cluster port.
func ListenError(err error) error {
	advice := "choose another address or port with --listen-addr"
	switch {
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		advice = "this machine does not have that address: choose one that it has with --listen-addr"
	case errors.Is(err, syscall.EADDRINUSE):
		advice = "another process may use the port: choose another one with --listen-addr"
	}
	return fmt.Errorf("cannot listen on the cluster port: %w; %s (if this node is already in a cluster, "+
		"set MINISWARM_LISTEN_ADDR in /etc/default/miniswarm and restart the daemon)", err, advice)
}
