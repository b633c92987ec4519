package engineclient

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
)

// This file connects to a Docker Engine without starting one that was stopped on purpose. In the packages of Docker and
// of distributions, systemd owns the engine's socket. The socket stays open after 'systemctl stop docker', and the next
// connection starts the engine again. A [Dialer] therefore asks systemd first.

// ErrStopped means that systemd is stopping the engine or has stopped it.
var ErrStopped = errors.New("docker.service is stopped ('systemctl start docker' starts it)")

const (
	// queryTimeout limits the wait for systemd. Without its response the dialer connects.
	queryTimeout = 2 * time.Second
	// stoppedFor is how long the response "stopped" is reused: all tasks of a node keep trying to reach the engine. The
	// response "running" is never reused, because one late connection would start the engine.
	stoppedFor = 500 * time.Millisecond
)

// Dialer connects to one engine. The zero value is ready for concurrent use.
type Dialer struct {
	show     func() (string, error) // replaces showUnits in tests
	querying singleflight.Group

	mu        sync.Mutex
	stoppedAt time.Time   // guarded by mu; when systemd last said that the engine is stopped
	unmanaged os.FileInfo // guarded by mu; a socket that is known not to be systemd's
}

// DialContext works like the method of [net.Dialer], or returns [ErrStopped].
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if network == "unix" {
		select {
		case response := <-d.querying.DoChan(addr, func() (any, error) { return nil, d.check(addr) }):
			if response.Err != nil {
				return nil, response.Err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// check returns ErrStopped if a connection to the socket would undo a stop of the engine.
func (d *Dialer) check(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.stoppedAt) < stoppedFor {
		return ErrStopped
	}
	socket, err := os.Stat(path)
	if err != nil || os.SameFile(socket, d.unmanaged) && socket.ModTime().Equal(d.unmanaged.ModTime()) {
		return nil
	}
	show := d.show
	if show == nil {
		show = showUnits
	}
	units, err := show()
	if err != nil {
		return nil
	}
	socketUnit, serviceUnit, _ := strings.Cut(units, "\n\n")
	switch {
	case !listensOn(socketUnit, socket):
		d.unmanaged = socket
	case isStopped(serviceUnit):
		d.stoppedAt = time.Now()
		return ErrStopped
	}
	return nil
}

// showUnits returns the properties of docker.socket, an empty line, and those of docker.service. It returns nothing
// on a machine without systemd.
func showUnits() (string, error) {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // see sd_booted(3)
		return "", nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show",
		"--property=Listen,ActiveState,InactiveEnterTimestampMonotonic", "docker.socket", "docker.service").Output()
	return string(out), err
}

// listensOn reports whether a socket unit is active and has the socket, under any of its paths.
func listensOn(unit string, socket os.FileInfo) bool {
	for line := range strings.SplitSeq(unit, "\n") {
		if path, ok := strings.CutPrefix(line, "Listen="); ok {
			if info, err := os.Stat(strings.TrimSuffix(path, " (Stream)")); err == nil && os.SameFile(info, socket) {
				return has(unit, "ActiveState=active")
			}
		}
	}
	return false
}

// isStopped reports whether a service is stopping or has stopped. A service that has not run since the boot does not
// count: some distributions enable only the socket, and leave the start to the first client.
func isStopped(unit string) bool {
	return has(unit, "ActiveState=deactivating") || has(unit, "ActiveState=failed") ||
		has(unit, "ActiveState=inactive") && !has(unit, "InactiveEnterTimestampMonotonic=0")
}

func has(unit, line string) bool { return strings.Contains("\n"+unit+"\n", "\n"+line+"\n") }
