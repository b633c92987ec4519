// Package ports reserves published ports on a node, so that no other process can use them later. If a process
// already uses a port, it keeps the port, and the error names the process.
//
// A reservation is a bound socket that does not listen. It needs no resources. Connections that the mesh does not
// translate are refused, as without the socket.
package ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// Reservation reserves one port of the node.
type Reservation struct {
	key plan.PortKey
	fds *[]int // a pointer, so that the type stays comparable
}

// InUseError names the process that uses a port.
type InUseError struct {
	Port plan.PortKey
	// Process and PID identify the process. They are zero if it is not visible: it is in another PID namespace, or
	// the port belongs to the kernel.
	Process string
	PID     int
}

func (e *InUseError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("port %s is in use by an unknown process (the kernel, or one that the daemon cannot see): "+
			"publish another port, or look for the process with 'ss -tulpn' on the node", e.Port)
	}
	return fmt.Sprintf("port %s is in use by %s (pid %d): stop it or publish another port", e.Port, e.Process, e.PID)
}

// Is makes the error match syscall.EADDRINUSE.
func (e *InUseError) Is(target error) bool { return target == syscall.EADDRINUSE }

// Reserve reserves an IPv4 port in the network namespace of the calling thread. If another process uses the port,
// it returns an *InUseError. Finding the process requires reading the open files of all processes. So known, the error
// of an earlier call, is returned instead if it is not nil.
func Reserve(k plan.PortKey, known *InUseError) (*Reservation, error) {
	return ReserveAt(k, known, []netip.Addr{cmp.Or(k.Addr, netip.IPv4Unspecified())})
}

// ReserveAt works like Reserve, and leaves the port free on all but these IPv4 addresses.
func ReserveAt(k plan.PortKey, known *InUseError, addrs []netip.Addr) (*Reservation, error) {
	kind := unix.SOCK_STREAM
	if k.Protocol == plan.UDP {
		kind = unix.SOCK_DGRAM
	}
	r := &Reservation{key: k, fds: new([]int)}
	for _, addr := range addrs {
		fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
		if err == nil {
			*r.fds = append(*r.fds, fd)
			err = bind(fd, k, addr)
		}
		if err == nil {
			continue
		}
		r.Close()
		if errors.Is(err, unix.EADDRINUSE) {
			if known != nil {
				return nil, known
			}
			pid, name := Owner(k)
			return nil, &InUseError{Port: k, PID: pid, Process: name}
		}
		return nil, fmt.Errorf("reserve port %s: %w", k, err)
	}
	return r, nil
}

func bind(fd int, k plan.PortKey, addr netip.Addr) error {
	if k.Protocol == plan.TCP {
		// Closed connections of a former owner must not prevent the reservation.
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return err
		}
	} else if err := dropAll(fd); err != nil {
		return err
	}
	// A host address belongs to another node, or moves to this one later.
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1); err != nil {
		return err
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: addr.As4(), Port: int(k.Port)}); err != nil {
		return err
	}
	// From now on the port cannot be shared. Most servers set SO_REUSEADDR, and could otherwise listen on the port
	// too.
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0)
}

// dropAll drops all datagrams, so that the socket needs no memory for them.
func dropAll(fd int) error {
	drop := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &drop})
}

// Port returns the reserved port.
func (r *Reservation) Port() plan.PortKey { return r.key }

// Close releases the port.
func (r *Reservation) Close() error {
	var err error
	for _, fd := range *r.fds {
		err = errors.Join(err, unix.Close(fd))
	}
	if err != nil {
		return fmt.Errorf("release port %s: %w", r.key, err)
	}
	return nil
}

// lockLimit is how long Lock waits for a name. A child process has copies of all descriptors until it executes its
// program. So it keeps a name that was just released in use for a moment, and for longer on a busy machine.
const lockLimit = 2 * time.Second

// Lock reserves name in this network namespace, until the returned function is called or the process exits. If another
// process has it, the error matches syscall.EADDRINUSE.
func Lock(ctx context.Context, name string) (release func() error, err error) {
	deadline := time.Now().Add(lockLimit)
	for {
		// An abstract socket address belongs to the network namespace. The kernel releases it when the process exits.
		l, err := (&net.ListenConfig{}).Listen(ctx, "unix", "@"+name)
		if err == nil {
			return l.Close, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}
		if !retry.Sleep(ctx, 5*time.Millisecond) {
			return nil, fmt.Errorf("lock %s: %w", name, context.Cause(ctx))
		}
	}
}
