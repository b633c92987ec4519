// Package keepalive tells the managers that a node's containers still run while its daemon restarts.
//
// A daemon that stops gracefully opens a connection to each manager, because any of them may lead next. It leaves the
// socket to a shell, which writes a byte five times a second for as long as the containers' processes exist. So the
// keepalives end with the machine, its network or its engine, and need neither ICMP nor an open port on the node.
//
// The shell has no credentials, and does not keep miniswarm's binary busy during an upgrade. TLS authenticates the
// request, but not the bytes that follow. Whoever can forge those can delay one failover by at most [Limit].
package keepalive

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"
)

const (
	// Path is the route on a manager's cluster port, which upgrades the connection.
	Path = "/keepalive"
	// Limit is how long a manager accepts keepalives.
	Limit = time.Minute
)

// script ends when the manager closes the connection. It counts to Limit in case the manager is unreachable.
const script = `sent=0
while [ $((sent += 1)) -le 300 ]; do
	for pid; do [ -e "/proc/$pid" ] || exit; done
	echo && sleep 0.2 || exit
done`

// Send starts a process that outlives this one, and sends keepalives until one of the given processes exits. conn is
// an upgraded connection to Path, which the caller must no longer use or close.
func Send(conn net.Conn, pids []int) error {
	conn = withoutTLS(conn)
	defer conn.Close()
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return fmt.Errorf("pass on a connection without a socket: %w", errors.ErrUnsupported)
	}
	socket, err := tcp.File()
	if err != nil {
		return fmt.Errorf("pass on the connection: %w", err)
	}
	defer socket.Close()
	cmd := exec.Command("/bin/sh", "-c", script, "miniswarm-keepalive")
	for _, pid := range pids {
		cmd.Args = append(cmd.Args, strconv.Itoa(pid))
	}
	// The daemon's own variables may have secrets.
	cmd.Dir, cmd.Env, cmd.Stdout = "/", []string{"PATH=/usr/bin:/bin:" + os.Getenv("PATH")}, socket
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a shell: %w", err)
	}
	return cmd.Process.Release()
}

func withoutTLS(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}
