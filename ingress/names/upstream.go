package names

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	// maxUpstreams is the number of DNS servers that are asked, one after the other, as in Swarm.
	maxUpstreams = 3
	// serverTimeout limits the time for one of them, forwardTimeout for all. The engine's resolver gives up after four
	// seconds. An error is better for the client than its own timeout.
	serverTimeout  = 1500 * time.Millisecond
	forwardTimeout = 3500 * time.Millisecond
	// maxForwards limits the queries that are being forwarded. More are refused.
	maxForwards = 1024
)

// upstreams forwards queries to other DNS servers.
type upstreams struct {
	log   *slog.Logger
	file  string
	port  uint16
	slots chan struct{}

	engine     engineServers
	unreadable pacing.Failure // of file, which is tried again for every query

	mu      sync.Mutex
	read    time.Time    // guarded by mu; modification time of the file that was read
	servers []netip.Addr // guarded by mu
}

// ask forwards a query to servers, or else to the engine's DNS servers, or else to the host DNS servers. It returns the
// first useful response. It skips the addresses for which own returns true: a node may be its own DNS server.
func (u *upstreams) ask(
	ctx context.Context,
	q *dns.Msg,
	servers []netip.Addr,
	own func(netip.Addr) bool,
	overTCP bool,
) *dns.Msg {
	select {
	case u.slots <- struct{}{}:
		defer func() { <-u.slots }()
	default:
		return new(dns.Msg).SetRcode(q, dns.RcodeRefused)
	}
	if len(servers) == 0 {
		servers = u.engine.get()
	}
	if len(servers) == 0 {
		servers = u.nodeServers()
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	failed := new(dns.Msg).SetRcode(q, dns.RcodeServerFailure)
	asked := 0
	for _, server := range servers {
		if own(server) {
			continue
		}
		if asked++; asked > maxUpstreams || ctx.Err() != nil {
			break
		}
		// Some servers have no TCP, and send long responses over UDP.
		at := netip.AddrPortFrom(server, u.port)
		var reply *dns.Msg
		var err error
		if overTCP {
			reply, err = exchange(ctx, "tcp", q, at)
		}
		if !overTCP || errors.Is(err, syscall.ECONNREFUSED) {
			reply, err = exchange(ctx, "udp", q, at)
		}
		if err != nil {
			u.log.Debug("DNS server is not responding", "server", server, "name", q.Question[0].Name, "err", err)
			continue
		}
		if reply.Rcode == dns.RcodeServerFailure || reply.Rcode == dns.RcodeRefused {
			failed = reply
			continue
		}
		return reply
	}
	return failed
}

// exchange asks one server. Like the engine's resolver, it accepts a response that is longer than the query allows.
func exchange(ctx context.Context, network string, q *dns.Msg, server netip.AddrPort) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	client := dns.Client{Net: network, UDPSize: dns.MaxMsgSize}
	conn, err := client.DialContext(ctx, server.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if err := conn.WriteMsg(q); err != nil {
		return nil, err
	}
	for {
		if reply, err := conn.ReadMsg(); err != nil || reply.Id == q.Id {
			return reply, err
		}
	}
}

// nodeServers returns the node's own DNS servers. It reads the file again if that has changed.
func (u *upstreams) nodeServers() []netip.Addr {
	u.mu.Lock()
	defer u.mu.Unlock()
	info, err := os.Stat(u.file)
	if err != nil {
		return u.servers
	}
	if info.ModTime().Equal(u.read) {
		return u.servers
	}
	c, err := dns.ClientConfigFromFile(u.file)
	if err != nil {
		if log, _ := u.unreadable.Failed(time.Now(), err.Error()); log {
			u.log.Warn("cannot read resolv.conf", "file", u.file, "err", err,
				"effect", "names outside the cluster are looked up at the last known name servers, if any",
				"todo", "make the file readable; no restart is needed")
		}
		return u.servers
	}
	u.unreadable.Recovered(time.Now())
	u.read, u.servers = info.ModTime(), nil
	for _, text := range c.Servers {
		if a, err := netip.ParseAddr(text); err == nil {
			u.servers = append(u.servers, a)
		}
	}
	u.servers = slices.Clip(u.servers)
	return u.servers
}
