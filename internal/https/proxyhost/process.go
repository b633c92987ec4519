package proxyhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

// This file is the daemon's handle on one reverse proxy process: it starts or finds the process, sends it commands, and
// stops it.

const (
	self = "/proc/self/exe" // also after an upgrade has replaced the file
	// A proxy that does not respond within timeoutTicks ticks counts as hung. A pause of the whole machine counts as
	// one tick.
	timeoutTicks = 10
	// socketSuffix follows the pid in the name of a control socket. The daemon gives the name, because it must not
	// send signals to a pid that a process without root has told it. packaging/preremove.sh reads these names too.
	socketSuffix = ".sock"
)

var errEnded = errors.New("the process exited")

// process is the daemon's connection to one proxy. One goroutine at a time may use it.
type process struct {
	*os.Process
	greeting
	path    string // of the control socket
	conn    *net.UnixConn
	log     *os.File
	sockets sockets // as the proxy has sent them
	retired bool
	replies chan reply // closed when the connection ends

	sent     versions     // of the table that the proxy has
	tableErr string       // what it has said about that table
	busy     []string     // from its last reply
	used     int64        // the same
	memory   proxy.Memory // that it was given
}

// binaryID differs between two binaries. An inode is not used again while a process runs it.
func binaryID() string {
	var st unix.Stat_t
	_ = unix.Stat(self, &st) // without /proc no proxy starts, with a better error
	return fmt.Sprintf("%d-%d-%d-%d", st.Dev, st.Ino, st.Size, st.Mtim.Nano())
}

// start starts a proxy, which accepts connections once it has a table.
func start(dir, binary string, s sockets) (*process, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "new")
	_ = os.Remove(path)
	control, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	defer control.Close()
	// The daemon connects first, so that the proxy notices if the daemon ends before it has sent a table.
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	p := &process{conn: conn}
	if p.Process, err = spawn(control, binary, s); err != nil {
		conn.Close()
		return nil, err
	}
	p.path = filepath.Join(dir, strconv.Itoa(p.Pid)+socketSuffix)
	if err := os.Rename(path, p.path); err != nil {
		p.kill()
		return nil, err
	}
	return p, nil
}

// spawn starts the process, and reaps it if it exits before the daemon.
func spawn(control *net.UnixListener, binary string, s sockets) (*os.Process, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	listener, err := control.File()
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	log := make([]int, 2)
	if err := unix.Pipe2(log, unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, err
	}
	defer closeAll(log...)
	attr := &syscall.ProcAttr{
		Dir: "/",
		// The daemon's own variables may have secrets. Those of Go's runtime are passed on.
		Env:   slices.DeleteFunc(os.Environ(), func(v string) bool { return !isRuntimeVariable(v) }),
		Files: []uintptr{null.Fd(), null.Fd(), uintptr(log[1]), uintptr(log[0]), listener.Fd()},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	}
	for _, fd := range s.all() {
		attr.Files = append(attr.Files, uintptr(fd))
	}
	var pid int
	started := make(chan error)
	go func() {
		// no_new_privs belongs to a thread and cannot be undone. This thread ends with the goroutine.
		runtime.LockOSThread()
		err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
		if err == nil {
			args := []string{processName, binary, strconv.Itoa(len(s.plain)), strconv.Itoa(len(s.secure))}
			pid, err = syscall.ForkExec(self, args, attr)
		}
		started <- err
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	p, _ := os.FindProcess(pid) // it never fails on Linux
	go func() { _, _ = p.Wait() }()
	return p, nil
}

func isRuntimeVariable(v string) bool {
	name, _, _ := strings.Cut(v, "=")
	return slices.Contains([]string{"GOGC", "GOMEMLIMIT", "GOMAXPROCS", "GODEBUG"}, name)
}

// find connects to the proxies that run, and removes the control sockets of the others.
func find(dir string) (found []*process) {
	entries, _ := os.ReadDir(dir) // there is no directory without a proxy
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		pid, _ := strconv.Atoi(strings.TrimSuffix(e.Name(), socketSuffix))
		// Only the proxy has the socket. So if the socket accepts, the pid is still the proxy's.
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
		switch {
		case err == nil && pid > 0:
			p, _ := os.FindProcess(pid)
			found = append(found, &process{Process: p, path: path, conn: conn})
		case err == nil:
			conn.Close()
			fallthrough
		case errors.Is(err, syscall.ECONNREFUSED):
			_ = os.Remove(path)
		}
	}
	return found
}

// greet reads what a proxy sends first. After it, the caller must run readReplies.
func (p *process) greet(ctx context.Context, tick time.Duration) (*json.Decoder, error) {
	defer p.watch(ctx, tick)()
	fds, err := receiveDescriptors(p.conn)
	if err != nil {
		return nil, err
	}
	in := json.NewDecoder(p.conn)
	if err := in.Decode(&p.greeting); err != nil {
		closeAll(fds...)
		return nil, err
	}
	p.log, fds = os.NewFile(uintptr(fds[0]), "log"), fds[1:]
	plain := min(max(p.Plain, 0), len(fds))
	p.sockets, p.retired, p.replies = sockets{fds[:plain], fds[plain:]}, len(fds) == 0, make(chan reply, 1)
	return in, nil
}

// readReplies returns when the connection ends.
func (p *process) readReplies(in *json.Decoder) {
	defer close(p.replies)
	for {
		var r reply
		if in.Decode(&r) != nil {
			return
		}
		select {
		case p.replies <- r:
		default:
			return // nobody has asked
		}
	}
}

// watch kills the process if the returned function is not called in time. The end of ctx only ends the connection.
func (p *process) watch(ctx context.Context, tick time.Duration) (responded func()) {
	done := make(chan struct{})
	go func() {
		for range timeoutTicks {
			select {
			case <-done:
				return
			case <-ctx.Done():
				p.conn.Close()
				return
			case <-time.After(tick):
			}
		}
		p.kill()
	}()
	return func() { close(done) }
}

// call sends a request. If there is no reply, the connection has ended.
func (p *process) call(ctx context.Context, tick time.Duration, req request) (reply, error) {
	defer p.watch(ctx, tick)()
	if err := json.NewEncoder(p.conn).Encode(req); err != nil {
		p.conn.Close()
	}
	r, ok := <-p.replies
	if !ok {
		return r, errEnded
	}
	p.busy, p.used = r.Busy, r.Used
	return r, nil
}

// ended reports whether the connection has ended. The process is then gone, or is about to exit after SIGTERM.
func (p *process) ended() bool {
	select {
	case _, open := <-p.replies:
		return !open
	default:
		return false
	}
}

// terminate returns when the process has let go of the ports. Its open requests have endLimit to finish.
func (p *process) terminate(ctx context.Context, tick time.Duration) {
	defer p.watch(ctx, tick)()
	_ = p.Signal(syscall.SIGTERM) // it may have exited already
	for range p.replies {
	}
	p.forget()
}

func (p *process) kill() {
	_ = p.Kill() // it may have exited already
	p.forget()
}

func (p *process) forget() {
	p.conn.Close()
	_ = os.Remove(p.path)
}
