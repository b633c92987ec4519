package proxyhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

// This file runs inside the reverse proxy's process. It drops privileges, serves the inherited sockets, and takes
// commands from the daemon over the control socket.

const (
	// processName is the first argument of a process that is a proxy. The others are the id of the binary and the
	// numbers of sockets for HTTP and for HTTPS.
	processName = "miniswarm-proxy"
	// nobody is the proxy's user and group.
	nobody = 65534
	// endLimit is how long open requests may take after SIGTERM.
	endLimit  = 10 * time.Second
	openFiles = 1 << 20
)

// The descriptors that a proxy inherits. Standard error is a pipe, and the proxy keeps its other end for the daemons.
const (
	logFD = iota + 3
	controlFD
	firstSocketFD
)

// The proxy takes over here, so that it works in every program that has an agent.
func init() {
	if len(os.Args) == 4 && os.Args[0] == processName {
		log := slog.New(slog.NewJSONHandler(lossyStderr{}, nil))
		if err := runChild(os.Args[1], os.Args[2], os.Args[3], log); err != nil {
			log.Error("proxy cannot run", "err", err, "todo", "run 'miniswarm doctor' on this node")
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// lossyStderr drops what does not fit into the pipe, which nobody reads while the daemon is gone.
type lossyStderr struct{}

func (lossyStderr) Write(p []byte) (int, error) {
	_, _ = unix.Write(unix.Stderr, p)
	return len(p), nil
}

// child is the state of the proxy's process.
type child struct {
	proxy     *proxy.Proxy
	listeners []net.Listener
	hasTable  chan struct{} // closed after the first table
	stop      func()        // ends accepting
	ownLimit  int64         // from GOMEMLIMIT

	mu       sync.Mutex // guards the fields below
	greeting greeting
	sockets  []int // for the next daemon; none after retire
}

func runChild(binary, plainText, secureText string, log *slog.Logger) error {
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	raiseOOMScore("/proc/self/oom_score_adj")
	if err := dropPrivileges(); err != nil {
		return fmt.Errorf("become user %d: %w", nobody, err)
	}
	plain, _ := strconv.Atoi(plainText)
	secure, _ := strconv.Atoi(secureText)
	accepting, stop := context.WithCancel(context.Background())
	defer stop()
	c := &child{
		proxy: proxy.New(proxy.Options{Logger: log, Collect: runtime.GC}), hasTable: make(chan struct{}), stop: stop,
		ownLimit: debug.SetMemoryLimit(-1),
		greeting: greeting{Binary: binary, Started: time.Now(), Plain: plain},
	}
	for fd := firstSocketFD; fd < firstSocketFD+plain+secure; fd++ {
		l, err := listenerOf(fd)
		if err != nil {
			return err
		}
		c.listeners, c.sockets = append(c.listeners, l), append(c.sockets, fd)
	}
	control, err := listenerOf(controlFD)
	if err != nil {
		return err
	}
	closeAll(controlFD)
	afterCollections(c.proxy.NoteMemory)
	debug.FreeOSMemory() // what the packages of the whole binary have used to initialize

	// The process owns these goroutines.
	ended := make(chan error, 3)
	go func() { ended <- c.serveDaemons(terminated, control) }()
	go func() {
		<-c.hasTable
		ended <- c.proxy.Serve(accepting, c.listeners[:plain], c.listeners[plain:])
	}()
	context.AfterFunc(terminated, func() {
		c.retire()
		time.Sleep(endLimit)
		ended <- nil
	})
	return <-ended
}

// dropPrivileges leaves no capability. The process has started as root, because other users may not read the binary.
// The daemon has set no_new_privs.
func dropPrivileges() error {
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0) // ps and ss would show "exe"
	if limit := (syscall.Rlimit{}); syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil && limit.Max < openFiles {
		// In a container this may be forbidden. Go has then raised the limit as far as is allowed.
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: openFiles, Max: openFiles})
	}
	if os.Geteuid() == 0 {
		if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody)); err != nil {
			return err
		}
	}
	// Other processes of the same user must not read the keys, and no core dump may bring them to a disk.
	return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
}

// listenerOf leaves fd open.
func listenerOf(fd int) (net.Listener, error) {
	copied, err := unix.Dup(fd)
	if err != nil {
		return nil, fmt.Errorf("use the inherited socket %d: %w", fd, err)
	}
	f := os.NewFile(uintptr(copied), "socket")
	defer f.Close()
	return net.FileListener(f)
}

// serveDaemons serves one daemon after the other. It returns only if the proxy has no table: the daemon that started it
// has then ended too early.
func (c *child) serveDaemons(terminated context.Context, control net.Listener) error {
	for {
		conn, err := control.Accept()
		if err != nil {
			time.Sleep(100 * time.Millisecond) // clients may have used up the descriptors
			continue
		}
		// The end of the connection tells the daemon that this process has let go of the ports.
		release := context.AfterFunc(terminated, func() {
			c.retire()
			conn.Close()
		})
		_ = c.serveDaemon(conn.(*net.UnixConn)) // a daemon may end at any time
		release()
		conn.Close()
		select {
		case <-c.hasTable:
		default:
			return errors.New("the daemon sent no table")
		}
	}
}

func (c *child) serveDaemon(conn *net.UnixConn) error {
	c.mu.Lock()
	hello, err := c.greeting, sendDescriptors(conn, append([]int{logFD}, c.sockets...))
	c.mu.Unlock()
	if err != nil {
		return err
	}
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for err = out.Encode(hello); err == nil; {
		var req request
		if err = in.Decode(&req); err == nil {
			err = out.Encode(c.handle(req))
		}
	}
	return err
}

func (c *child) handle(req request) (r reply) {
	if req.Memory.Limit > 0 {
		debug.SetMemoryLimit(min(req.Memory.Limit, c.ownLimit))
		c.proxy.LimitMemory(req.Memory)
	}
	if req.Table != nil {
		if err := c.apply(req.Table, req.KeepSites); err != nil {
			r.Err = err.Error()
		}
	}
	if req.Retire {
		c.retire()
	}
	if req.Counts {
		r.Counts = c.proxy.TakeCounts()
	}
	if req.Logs {
		r.Logs = c.proxy.TakeLog()
	}
	r.Busy, r.Used = c.proxy.Busy(), c.proxy.UsedMemory()
	return r
}

func (c *child) apply(t *proxy.Table, keepCertificates bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch last := c.greeting.Table; {
	case last == nil:
		defer close(c.hasTable)
	case keepCertificates:
		t.Sites, t.Rules = last.Sites, last.Rules
	}
	c.greeting.Table = t
	return c.proxy.Apply(*t)
}

// retire returns when this process no longer has the ports.
func (c *child) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stop()
	for _, l := range c.listeners {
		l.Close()
	}
	closeAll(c.sockets...)
	c.sockets = nil
}
