package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The engine removes the tracked connections of a container that stops. That must not reset the next connection from
// the same client port, which goes to another replica. The clients have few ports, so they use each again soon.
func TestStopSparesReusedClientPorts(t *testing.T) {
	const clients, portsEach, firstPort = 20, 100, 20000
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "w", "--replicas", "4", "--publish", "8070:8000",
		"--constraint", "node.hostname==vm2", "--log-driver", "none", c.witness+":1")
	addr := c.addr("vm2", 8070)
	c.waitRunning(t, "w", 4)
	eventually(t, "the port answers", stepTimeout, func() error { return askSlowly(nil, addr) })

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var asked atomic.Int64
	for i := range clients {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				local := &net.TCPAddr{IP: c.MachineAddr().AsSlice(), Port: firstPort + i*portsEach + n%portsEach}
				if err := askSlowly(local, addr); err != nil {
					t.Error(err)
					return
				}
				asked.Add(1)
			}
		})
	}
	for n := 3; n > 0; n-- {
		enough := asked.Load() + clients*portsEach
		eventually(t, "every port was used", stepTimeout, func() error {
			if asked.Load() < enough {
				return errors.New("the clients are too slow")
			}
			return nil
		})
		c.miniswarm(t, "vm1", "service", "scale", "-d", fmt.Sprint("w=", n))
		c.waitRunning(t, "w", n)
	}
}

// askSlowly sends a request from a local port. It pauses first, so that the connection is open for most of the time.
func askSlowly(local net.Addr, addr string) error {
	dialer := net.Dialer{LocalAddr: local, Timeout: stepTimeout, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) })
	}}
	conn, err := dialer.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(stepTimeout))
	time.Sleep(15 * time.Millisecond)
	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	reply, readErr := io.ReadAll(conn)
	if !strings.Contains(string(reply), "Replica") {
		return fmt.Errorf("the answer is %q: %w", reply, errors.Join(err, readErr))
	}
	return nil
}
