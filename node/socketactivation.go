package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
)

// firstPassedFD is the descriptor of the first socket that systemd passes to a service: see sd_listen_fds(3).
const firstPassedFD = 3

// socketFromSystemd returns the socket of miniswarm.socket, or nil if systemd has passed none.
func socketFromSystemd() (net.Listener, error) {
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) || os.Getenv("LISTEN_FDS") != "1" {
		return nil, nil
	}
	os.Unsetenv("LISTEN_PID") // the descriptor can be taken only once
	file := os.NewFile(firstPassedFD, "miniswarm.socket")
	defer file.Close()
	l, err := net.FileListener(file)
	if err != nil {
		return nil, fmt.Errorf("cannot use the socket that systemd has passed: %w; "+
			"check it with 'systemctl cat miniswarm.socket'", err)
	}
	return l, nil
}

// adoptSocket reports whether the socket that systemd has passed is the one at path. Otherwise it closes that socket.
func adoptSocket(passed net.Listener, path string) bool {
	name := passed.Addr().String()
	theirs, err := os.Stat(name)
	ours, oursErr := os.Stat(path)
	isUnix := err == nil && passed.Addr().Network() == "unix" && theirs.Mode().Type() == os.ModeSocket
	switch {
	case isUnix && oursErr == nil && os.SameFile(theirs, ours):
		// Somebody may have deleted systemd's file. Then this one is what an earlier daemon has left.
		if err := dialSocket(path); !errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
	case isUnix:
		// --socket names another path. systemd keeps this socket open, so its clients would wait for ever.
		_ = os.Remove(name)
	}
	passed.Close()
	return false
}
