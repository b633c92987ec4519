// Package proxy is the reverse proxy that serves domains over HTTP and HTTPS. It knows nothing of the cluster: a
// [Table] tells it the domain names, their certificates, their rules (such as basic auth and IP allowlists) and their
// replicas.
//
// Each request goes to the replica with the fewest open requests, or to the one that belongs to the client's address.
// If the replica cannot be reached, the request goes to another one. If it fails later, only GET, HEAD, OPTIONS and
// TRACE without a body are retried. A hung replica gets only trial requests. Package upstream does the sending.
//
// Requests read the table without a lock. What a replica has (connections, counts) lives outside of the table, so that
// a new table disturbs nothing that it does not change. All methods are safe for concurrent use.
package proxy

import (
	"cmp"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/htpasswd"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

// Options are the settings of a Proxy.
type Options struct {
	// Logger gets a few of each replica's failures, and those of clients at the level Debug. Nil: no logging.
	Logger *slog.Logger
	// Linger is how long idle connections stay after the context of Serve has ended. Zero: until their usual limit.
	// Closing one earlier can lose a request that is on its way.
	Linger time.Duration
	// Collect runs a garbage collection, which leads to a call of [Proxy.NoteMemory]. It may be nil.
	Collect func()
}

// limits are fixed, except in tests.
type limits struct {
	head          time.Duration // for a handshake, and for the request headers
	idle          time.Duration // of a client's connection without a request
	balancerIdle  time.Duration // the same for a trusted proxy on the plain port
	clientTimeout time.Duration // see upstream.Options
	livenessDelay time.Duration // see upstream.Options
	hold          time.Duration // see upstream.Options
	lastResort    time.Duration // for which a replica drains until it gets the requests that no other one can take
	retryTimeout  time.Duration // of a request that finds no replica
	handover      time.Duration // the same while the cluster replaces the only replica
	dial          time.Duration // for the first attempt to connect to a replica; a machine without power says nothing
	redial        time.Duration // when all replicas have failed once
}

// liveness returns the delay of the liveness check, which gives up after three delays, about when a node is Down.
func (l limits) liveness(downAfter time.Duration) time.Duration {
	return max(l.livenessDelay, downAfter/3)
}

var defaultLimits = limits{
	head: 10 * time.Second,
	// Balancers in front must be the ones to close a connection. Most keep it for 60 s, and Google's for 600 s.
	idle:          75 * time.Second,
	balancerIdle:  620 * time.Second,
	clientTimeout: time.Minute,
	livenessDelay: time.Second,
	hold:          250 * time.Millisecond,
	lastResort:    3 * time.Second,
	retryTimeout:  5 * time.Second,
	handover:      protocol.HandoverLimit,
	dial:          500 * time.Millisecond,
	redial:        3 * time.Second,
}

// Proxy serves the domains of a table. Use New.
type Proxy struct {
	log    *slog.Logger
	linger time.Duration
	limits limits
	dial   dialFunc
	routes atomic.Pointer[routes]
	held   chan struct{} // has an element for each request that is held during a handover
	budget budget

	passwords *htpasswd.Checker
	requests  requestlog.Buffer

	mu       sync.Mutex // guards replicas, and makes calls of Apply take turns
	replicas map[replicaKey]*replica
}

// New returns a proxy with an empty table. It starts nothing.
func New(o Options) *Proxy {
	p := &Proxy{
		log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), linger: o.Linger, limits: defaultLimits,
		dial: new(net.Dialer).DialContext, replicas: map[replicaKey]*replica{}, passwords: htpasswd.NewChecker(),
		held: make(chan struct{}, maxHeld),
	}
	p.budget = budget{log: p.log, collect: o.Collect, turn: make(chan struct{}, 1)}
	p.routes.Store(&routes{replaced: make(chan struct{})})
	return p
}

// Apply replaces the table. When it returns, no new request goes to a replica that is not listed, or to one that
// drains, except as a last resort.
//
// The table is applied even if there is an error. That names the domains whose certificates cannot be used. They keep
// the ones that they had.
func (p *Proxy) Apply(t Table) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	histories := map[string]*serviceHistory{}
	for key, r := range p.replicas {
		r.listed, histories[key.service] = false, r.service
	}
	serving, unreachable := map[*replica]bool{}, map[*replica]bool{}
	old := p.routes.Load()
	next, err := compile(t, old, func(service string, listed Replica) *replica {
		key := replicaKey{service, listed.TaskID, listed.Addr}
		r := p.replicas[key]
		if r == nil {
			if histories[service] == nil {
				histories[service] = &serviceHistory{}
			}
			r = newReplica(key, p.dial)
			r.service = histories[service]
			p.replicas[key] = r
		}
		r.listed = true
		r.onTrial.Store(listed.OnTrial)
		serving[r] = serving[r] || listed.serves()
		unreachable[r] = unreachable[r] || listed.Unreachable
		return r
	})
	p.routes.Store(next)
	close(old.replaced)
	for _, r := range p.replicas {
		if !r.listed || serving[r] || unreachable[r] {
			r.draining.Store(nil)
		} else {
			r.draining.CompareAndSwap(nil, new(time.Now()))
		}
		if unreachable[r] {
			r.backend.Cut()
		} else if !serving[r] {
			r.backend.CloseIdle()
		}
	}
	return err
}

// Busy returns the ids of the draining tasks that have requests to finish. See holdsReplica.
func (p *Proxy) Busy() (tasks []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, r := range p.replicas {
		if r.draining.Load() != nil && slices.ContainsFunc(r.openExchanges(), (*exchange).holdsReplica) {
			tasks = append(tasks, key.task)
		}
	}
	return tasks
}

// TakeCounts returns the counts since its last call, sorted by service and task, without those that are all zero. An
// attempt that fails is an error of its replica, also if another one then responds. So is a request that hangs.
func (p *Proxy) TakeCounts() []Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	tasks := map[replicaKey]Counts{}
	for key, r := range p.replicas {
		c := r.takeCounts()
		if !r.listed && c.Open == 0 {
			delete(p.replicas, key)
		}
		if c == (Counts{}) {
			continue
		}
		key.addr = netip.AddrPort{}
		c.ServiceID, c.TaskID = key.service, key.task
		tasks[key] = c.Plus(tasks[key]) // of another port
	}
	return slices.SortedFunc(maps.Values(tasks), func(a, b Counts) int {
		return cmp.Or(cmp.Compare(a.ServiceID, b.ServiceID), cmp.Compare(a.TaskID, b.TaskID))
	})
}
