package synqueue

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/mdlayher/socket"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// While a service's only replica is replaced, its ports are held: SYNs get no response instead of a refusal. This file
// probes such a port, to find out when the queued SYNs can be released (queue.go).

// Probes overlap, because the replica may be farther away than probeInterval.
const (
	probeInterval = 100 * time.Millisecond
	probeTimeout  = 900 * time.Millisecond
)

// awaitResponse probes a destination until ctx ends, or a probe ends other than by its timeout. The result
// does not matter: a held port stays silent until it accepts, so a refusal means that the hold is over.
func awaitResponse(ctx context.Context, namespace netns.NsHandle, to netip.AddrPort) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		probes.Go(func() {
			if err := probe(ctx, namespace, to); !errors.Is(err, os.ErrDeadlineExceeded) {
				cancel()
			}
		})
		if !retry.Sleep(ctx, probeInterval) {
			return
		}
	}
}

// probe sends a SYN through the routing mesh, and waits for the response. The replica's program sees no connection,
// because a rule drops the ACK that would complete the handshake.
func probe(ctx context.Context, namespace netns.NsHandle, to netip.AddrPort) error {
	family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())})
	if to.Addr().Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}
	}
	conn, err := socket.Socket(family, unix.SOCK_STREAM, 0, "probe", &socket.Config{NetNS: int(namespace)})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := errors.Join(
		conn.SetsockoptInt(unix.SOL_SOCKET, unix.SO_MARK, int(plan.MarkQueueProbe)),
		resetOnClose(conn),
		conn.SetWriteDeadline(time.Now().Add(probeTimeout)), // with a deadline in ctx, Connect would ignore its cancellation
	); err != nil {
		return err
	}
	_, err = conn.Connect(ctx, address)
	return err
}

// resetOnClose makes Close end the half-open connection at the replica.
func resetOnClose(conn *socket.Conn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
	return errors.Join(controlErr, err)
}
