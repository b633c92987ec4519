package names

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
)

// DefaultPort is the port of DNS servers.
const DefaultPort = 53

// resolvConf is the file with the node's own DNS servers.
const resolvConf = "/etc/resolv.conf"

// Config has the settings of a [Server].
type Config struct {
	// Logger receives log messages; nil: no logging.
	Logger *slog.Logger
	// Port is the port to listen on; zero means 53.
	Port uint16
	// ResolvConf is the file with the node's own DNS servers; empty means the servers of the engine's dns setting,
	// or else /etc/resolv.conf.
	ResolvConf string
	// UpstreamPort is the port of other DNS servers; zero means 53.
	UpstreamPort uint16
}

// Server answers DNS queries from the last Table. Its methods may be called from any goroutine. It opens sockets
// in the network namespace of the calling thread.
type Server struct {
	log   *slog.Logger
	port  uint16
	table atomic.Pointer[index]
	up    upstreams
	files openfiles.Limit

	mu        sync.Mutex
	listeners map[netip.Addr]*listener // guarded by mu
}

// New returns a server that does not listen yet.
func New(c Config) *Server {
	s := &Server{log: c.Logger, port: cmp.Or(c.Port, DefaultPort), listeners: map[netip.Addr]*listener{}}
	s.log = cmp.Or(s.log, slog.New(slog.DiscardHandler))
	s.files = openfiles.Own()
	s.up = upstreams{log: s.log, file: c.ResolvConf, port: c.UpstreamPort, slots: make(chan struct{}, maxForwards)}
	s.up.port = cmp.Or(s.up.port, DefaultPort)
	if s.up.file == "" {
		s.up.file, s.up.engine.machine = resolvConf, resolvconf.Local()
	}
	s.table.Store(newIndex(Table{}))
	return s
}

// Set replaces the table. The server then listens on exactly the addresses of its networks, which need not exist
// yet. The error joins the addresses on which it cannot listen, usually because another server uses port 53 on all
// addresses. The next Set tries them again.
func (s *Server) Set(t Table) error {
	s.table.Store(newIndex(t))
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := map[netip.Addr]bool{}
	var errs []error
	for _, n := range t.Networks {
		wanted[n.Listen] = true
	}
	// Closing comes first, because it makes room.
	for addr, l := range s.listeners {
		if !wanted[addr] {
			errs = append(errs, l.close())
			delete(s.listeners, addr)
		}
	}
	var unserved []string
	for _, n := range t.Networks {
		if !n.Listen.IsValid() || s.listeners[n.Listen] != nil {
			continue
		}
		if len(s.listeners) >= s.files.Networks() {
			unserved = append(unserved, n.Name)
			continue
		}
		l, err := s.listen(n.Listen)
		if err != nil {
			errs = append(errs, fmt.Errorf("start the DNS server of network %s: %w", n.Name, err))
			continue
		}
		s.listeners[n.Listen] = l
	}
	if len(unserved) > 0 {
		errs = append(errs, fmt.Errorf("no DNS server for %s, such as %s, because this node can hold %d networks with "+
			"its limit of %d open files: use fewer, or %s",
			humanize.Count(len(unserved), "network"), unserved[0], s.files.Networks(), s.files, openfiles.Hint))
	}
	return errors.Join(errs...)
}

// Close stops listening, and waits for unfinished responses.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, addr := range slices.Collect(maps.Keys(s.listeners)) {
		errs = append(errs, s.listeners[addr].close())
		delete(s.listeners, addr)
	}
	return errors.Join(errs...)
}

// listener responds on one address, over UDP and TCP.
type listener struct {
	servers []*dns.Server
	cancel  context.CancelFunc // ends forwarded queries
	done    sync.WaitGroup
}

func (s *Server) listen(addr netip.Addr) (*listener, error) {
	at := net.JoinHostPort(addr.String(), strconv.Itoa(int(s.port)))
	// The address belongs to a bridge. The engine may not have made it yet, or may make it again.
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		return errors.Join(c.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
		}), err)
	}}
	ctx, cancel := context.WithCancel(context.Background())
	packets, err := config.ListenPacket(ctx, "udp4", at)
	if err != nil {
		cancel()
		return nil, inUse(err)
	}
	streams, err := config.Listen(ctx, "tcp4", at)
	if err != nil {
		cancel()
		return nil, errors.Join(inUse(err), packets.Close())
	}
	l := &listener{cancel: cancel}
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) { s.respond(ctx, addr, w, q) })
	for _, server := range []*dns.Server{
		// With the default timeout, the server of every network would wake an idle daemon every two seconds.
		{PacketConn: packets, Handler: handler, ReadTimeout: time.Hour},
		{Listener: streams, Handler: handler},
	} {
		started := make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		l.servers = append(l.servers, server)
		l.done.Go(func() {
			if err := server.ActivateAndServe(); err != nil {
				s.log.Error("DNS server failed", "address", at, "err", err,
					"effect", "containers that use this address may not find names",
					"todo", "run 'miniswarm stop && miniswarm start' on this node")
			}
		})
		<-started // only a server that has started can be shut down
	}
	return l, nil
}

func inUse(err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf(
			"%w: another DNS server listens on all addresses of this node; "+
				"find it with 'ss -tulpn' and bind it only to the addresses that it needs",
			err,
		)
	}
	return err
}

func (l *listener) close() error {
	l.cancel()
	var errs []error
	for _, s := range l.servers {
		errs = append(errs, s.Shutdown())
	}
	l.done.Wait()
	return errors.Join(errs...)
}
