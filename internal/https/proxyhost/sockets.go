package proxyhost

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/ports"
)

// This file opens ports 80 and 443 in the daemon. The reverse proxy's process inherits the sockets, so it needs no root
// privileges, and a restart refuses no connection.

// backlog is lowered by the kernel to net.core.somaxconn.
const backlog = 65535

// sockets listen for clients. They are plain descriptors: an os.File would wake the daemon at every connection.
type sockets struct{ plain, secure []int }

func (s sockets) all() []int { return slices.Concat(s.plain, s.secure) }

func (s *sockets) close() {
	closeAll(s.all()...)
	*s = sockets{}
}

// portTakenError means that a port of the proxy is not free.
type portTakenError struct {
	port uint16
	by   string
}

func (e *portTakenError) Error() string { return fmt.Sprintf("port %d is in use by %s", e.port, e.by) }

func everywhere(port uint16) []netip.AddrPort {
	return []netip.AddrPort{
		netip.AddrPortFrom(netip.IPv4Unspecified(), port), netip.AddrPortFrom(netip.IPv6Unspecified(), port),
	}
}

// openSockets opens all sockets or none. published names the services that have ports, by number.
func openSockets(plain, secure []netip.AddrPort, published map[uint16]string) (s sockets, err error) {
	if s.plain, err = bindAll(plain, published); err == nil {
		s.secure, err = bindAll(secure, published)
	}
	for _, fd := range s.all() {
		if err == nil {
			err = unix.Listen(fd, backlog)
		}
	}
	if err != nil {
		s.close()
	}
	return s, err
}

// testPorts returns why the addresses could not be used, and opens none. Ports that services publish do not count: the
// leader knows whether they stay.
func testPorts(addrs []netip.AddrPort, published map[uint16]string) error {
	fds, err := bindAll(slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return published[a.Port()] != "" }), nil)
	closeAll(fds...)
	return err
}

// bindAll returns the sockets that it has made also after an error.
func bindAll(addrs []netip.AddrPort, published map[uint16]string) (fds []int, err error) {
	for _, a := range addrs {
		family, addr := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())})
		if a.Addr().Is4() {
			family, addr = unix.AF_INET, &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
		}
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if family == unix.AF_INET6 && errors.Is(err, unix.EAFNOSUPPORT) {
			continue // the kernel has no IPv6
		}
		if err == nil {
			fds = append(fds, fd)
			err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
		}
		if err == nil && family == unix.AF_INET6 {
			err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
		}
		if err == nil {
			err = unix.Bind(fd, addr)
		}
		if errors.Is(err, unix.EADDRINUSE) {
			return fds, &portTakenError{a.Port(), portOwner(a.Port(), published)}
		}
		if err != nil {
			return fds, fmt.Errorf("cannot listen on %s: %w", a, err)
		}
	}
	return fds, nil
}

func portOwner(port uint16, published map[uint16]string) string {
	if service := published[port]; service != "" {
		return "service " + service
	}
	if pid, name := ports.Owner(plan.PortKey{Protocol: plan.TCP, Port: port}); pid != 0 {
		return fmt.Sprintf("%s (pid %d)", name, pid)
	}
	return "a process that the daemon cannot see ('ss -tlpn' may name it)"
}
