package proxy

import (
	"context"
	"maps"
	"math/bits"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// avoidFor is how long a replica that could not be reached is the last choice.
const avoidFor = 2 * time.Second

type replicaKey struct {
	service, task string
	addr          netip.AddrPort
}

// replica is what the proxy knows of one port of one task. All routes and tables that list it share it.
type replica struct {
	task    string
	backend *upstream.Backend
	listed  bool // in the present table; guarded by Proxy.mu
	service *serviceHistory

	open          atomic.Int64
	failing       atomic.Bool               // at least two of the last eight requests were errors
	onTrial       atomic.Bool               // see trial
	unreachableAt atomic.Pointer[time.Time] // when it could not be reached; nil after a response
	lastResponse  atomic.Pointer[time.Time] // when its last response began
	draining      atomic.Pointer[time.Time] // since when it drains; nil if it does not
	stall         atomic.Pointer[stall]     // nil unless it hangs; written under mu
	// failures never recovers, so that a replica which fails every other request cannot fill the log.
	failures pacing.Failure

	mu        sync.Mutex // guards the fields below
	counts    Counts
	recent    uint8 // a bit for each of the last requests, set for an error
	probation int   // the responses that it still has to give after its last hang
	exchanges map[*exchange]struct{}
}

// dialLimit is the key under which a context has the time.Duration that connecting may take.
type dialLimit struct{}

// dialFunc is net.Dialer's DialContext.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func newReplica(key replicaKey, dial dialFunc) *replica {
	addr := key.addr.String()
	backend := &upstream.Backend{Addr: addr, Dial: func(ctx context.Context) (net.Conn, error) {
		limit, _ := ctx.Value(dialLimit{}).(time.Duration)
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return dial(ctx, "tcp", addr)
	}}
	return &replica{task: key.task, backend: backend, exchanges: map[*exchange]struct{}{}}
}

func (r *replica) avoided(now time.Time) bool {
	missed := r.unreachableAt.Load()
	return missed != nil && now.Sub(*missed) < avoidFor
}

// count records a request that has got a response or has failed.
func (r *replica) count(took time.Duration, failed bool) {
	if r.onTrial.Load() {
		r.service.trial.noteResult(failed)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts.Requests++
	r.counts.Time += took
	r.counts.Longest = max(r.counts.Longest, took)
	r.recent <<= 1
	if failed {
		r.counts.Errors++
		r.recent |= 1
	}
	r.failing.Store(bits.OnesCount8(r.recent) >= 2)
}

func (r *replica) openExchanges() []*exchange {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.exchanges))
}

func (r *replica) takeCounts() Counts {
	now := time.Now()
	for _, e := range r.openExchanges() {
		e.countIfHanging(now)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.counts
	r.counts, c.Open = Counts{}, int(r.open.Load())
	c.Hung = r.stall.Load().takeHung()
	return c
}
