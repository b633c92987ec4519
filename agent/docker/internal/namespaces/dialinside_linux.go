package namespaces

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// dialInsideLimit is how long a program in a container may take to accept a connection.
const dialInsideLimit = 10 * time.Second

// DialInside connects to a port of a running container, from inside its network namespace. So it also reaches a program
// that listens on localhost only. It tries no other addresses than the container's own.
func DialInside(ctx context.Context, containerID string, pid int, port uint16) (conn *net.TCPConn, err error) {
	fd, err := openNamespace(containerID, pid, "net")
	if err != nil {
		return nil, fmt.Errorf("cannot find the container's network: %w", err)
	}
	namespace := os.NewFile(uintptr(fd), "net")
	defer namespace.Close()
	its, err := namespace.Stat()
	own, ownErr := os.Stat("/proc/self/ns/net")
	if err := errors.Join(err, ownErr); err != nil {
		return nil, fmt.Errorf("cannot find the container's network: %w", err)
	}
	if os.SameFile(its, own) {
		return nil, errors.New("it uses the network of its node, whose ports are not forwarded; " +
			"connect to the node, or use 'ssh -L'")
	}
	ctx, cancel := context.WithTimeout(ctx, dialInsideLimit)
	defer cancel()
	err = onOwnThread(func() (err error) {
		if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("cannot enter the container's network: %w", err)
		}
		conn, err = dialOwnAddresses(ctx, port)
		return err
	})
	return conn, err
}

// dialOwnAddresses connects to the first address of the thread's network namespace that has a listener. The kernel
// lists the loopback addresses first.
func dialOwnAddresses(ctx context.Context, port uint16) (*net.TCPConn, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("cannot list the container's addresses: %w", err)
	}
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || prefix.Addr().IsLinkLocalUnicast() {
			continue
		}
		// DialTCP makes its socket on this thread.
		conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, netip.AddrPortFrom(prefix.Addr(), port))
		if err == nil {
			return conn, nil
		}
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, fmt.Errorf("port %d of the container did not accept a connection within %s; "+
				"check whether its program hangs", port, dialInsideLimit)
		}
	}
	return nil, fmt.Errorf("nothing listens on port %d in the container; check the port, "+
		"and with 'miniswarm service logs' whether the program has started", port)
}
