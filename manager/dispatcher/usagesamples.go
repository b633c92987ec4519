package dispatcher

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// maxSamplesSize bounds one report of a node. It has room for 3,000 replicas. The HTTP request metrics may take twice
// as much.
const maxSamplesSize = 256 << 10

// usageSamples keeps the resource usage that nodes report, in the leader's in-memory metrics history. Sessions only
// leave their reports here, so a reader of the history never delays their heartbeats.
type usageSamples struct {
	arrived pacing.Signal

	pendingMu sync.Mutex
	pending   map[string]pendingSamples // guarded by pendingMu; the latest of each node

	mu      sync.RWMutex
	history *usage.History // guarded by mu
}

type pendingSamples struct {
	protocol.Usage
	at time.Time
}

func newUsageSamples() *usageSamples {
	return &usageSamples{
		arrived: pacing.NewSignal(), pending: map[string]pendingSamples{}, history: usage.NewHistory(time.Now()),
	}
}

func (u *usageSamples) receive(nodeID string, m protocol.Usage) {
	if len(m.Requests) > 2*maxSamplesSize {
		m.Requests = nil
	}
	if len(m.Samples) > maxSamplesSize {
		return
	}
	u.pendingMu.Lock()
	u.pending[nodeID] = pendingSamples{m, time.Now()}
	u.pendingMu.Unlock()
	u.arrived.Send()
}

// store moves the pending reports into the history. It drops those that it cannot read: their nodes are unknown.
func (u *usageSamples) store(snap *cluster.Snapshot) {
	u.pendingMu.Lock()
	pending := u.pending
	u.pending = map[string]pendingSamples{}
	u.pendingMu.Unlock()
	u.mu.Lock()
	defer u.mu.Unlock()
	for nodeID, p := range pending {
		if len(p.Requests) > 0 {
			if report, err := usage.DecodeProxyReport(p.Requests); err == nil {
				u.history.AddRequests(snap, p.at, nodeID, report)
			}
		}
		if report, err := usage.Decode(p.Samples); err == nil {
			u.history.Add(snap, p.at, nodeID, report)
		}
	}
}

// advance lets time pass for the history, and returns its period.
func (u *usageSamples) advance(snap *cluster.Snapshot) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.history.Advance(snap, time.Now())
	return u.history.Period()
}

// run keeps the history until ctx ends. It calls setPeriod when nodes are to send at another rate.
func (u *usageSamples) run(
	ctx context.Context, store Store, period time.Duration, setPeriod func(time.Duration),
) error {
	// Ticks fall between the samples of this node, on a beat for which the daemon wakes anyway.
	untilTick := func() time.Duration { return pacing.UntilBeat(period) + period/2 }
	tick := time.NewTimer(untilTick())
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-u.arrived:
			u.store(store.Snapshot())
		case <-tick.C:
			if next := u.advance(store.Snapshot()); next != period {
				period = next
				setPeriod(period)
			}
			tick.Reset(untilTick())
		}
	}
}

func (d *Dispatcher) setUsagePeriod(period time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.usagePeriod = period
	d.wakeAllLocked()
}

// Usage calls read with what nodes and replicas have used in this term. No samples are stored meanwhile. read must
// neither change the history nor keep it, nor call Usage.
func (d *Dispatcher) Usage(read func(*usage.History)) {
	d.usage.mu.RLock()
	defer d.usage.mu.RUnlock()
	read(d.usage.history)
}
