// Package synqueue implements the SYN queue. While a service's only replica is replaced, new TCP connections are held:
// they get no response instead of a refusal. The queue lets a held connection proceed as soon as the new replica
// listens. Without the queue, the connection waits for its client's next SYN, which can take as long again as the
// downtime.
//
// The rules in ingress/nft/queue.go put the SYNs to held ports into a netfilter queue, before conntrack and any
// firewall see them. A [Queue] leaves them there, and probes their destination until it responds. The SYNs then
// continue as if they had just arrived.
//
// The client takes the time that its SYN was queued as the first sample of the round-trip time, so it is slow to resend
// an early segment that gets lost. That is why the queue keeps a connection's newest SYN, and releases no bursts.
//
// The queue only saves time. If it is full or disabled, or the daemon does not run, the kernel lets SYNs pass, and the
// rules in ingress/nft/hold.go make the client retransmit.
package synqueue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	// MaxPackets limits the queue, and with it the kernel's memory.
	MaxPackets = 4096
	// maxDestinations limits the probes. A port scan of a virtual IP would start one for each port.
	maxDestinations = 32
	// releaseInterval lets a handshake end before the next begins. A replica whose backlog is full then drops a SYN,
	// rather than the first request on a connection that its client takes for established.
	releaseInterval = time.Millisecond
)

// Queue holds the SYNs of the network namespace in which it was opened. It is safe for concurrent use.
type Queue struct {
	kernel    *kernelQueue
	namespace netns.NsHandle
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu      sync.Mutex // guards all fields below, and the packets of the destinations
	targets plan.QueueTargets
	waiting map[netip.AddrPort]*destination
}

// destination has the SYNs that wait for one address and port. Its goroutine runs [Queue.serve].
type destination struct {
	packets   map[netip.AddrPort]packetID // by source
	interrupt context.CancelFunc
}

// Open returns a queue without targets.
func Open(log *slog.Logger) (*Queue, error) {
	namespace, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("open the network namespace: %w", err)
	}
	kernel, err := bind()
	if err != nil {
		return nil, errors.Join(err, namespace.Close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	q := &Queue{kernel: kernel, namespace: namespace, cancel: cancel, waiting: map[netip.AddrPort]*destination{}}
	q.running.Go(func() {
		if err := kernel.receive(func(p packet) { q.add(ctx, p) }); ctx.Err() == nil {
			log.Warn("cannot queue connections any more", "err", err,
				"effect", "clients of an only replica that is replaced wait until they retransmit their SYN",
				"todo", "if that matters, restart the daemon")
		}
	})
	return q, nil
}

// Update sets the destinations whose SYNs wait, and has the rules decide again about those in the queue. Call it after
// the rules have changed. Without targets the queue is disabled, and no connection depends on the daemon.
func (q *Queue) Update(targets plan.QueueTargets) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if targets.Empty() != q.targets.Empty() {
		q.kernel.enable(!targets.Empty())
	}
	q.targets = targets
	for _, d := range q.waiting {
		d.interrupt()
	}
}

// Close drops the queued SYNs. Their clients retransmit them.
func (q *Queue) Close() error {
	q.cancel()
	err := q.kernel.close()
	q.running.Wait()
	return errors.Join(err, q.namespace.Close())
}

func (q *Queue) add(ctx context.Context, p packet) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.waiting[p.destination]
	hasRoom := d != nil || len(q.waiting) < maxDestinations
	if !hasRoom || !q.targets.Contains(p.destination) {
		q.kernel.decide(p.id, accept)
		return
	}
	if d == nil {
		probing, interrupt := context.WithCancel(ctx)
		d = &destination{packets: map[netip.AddrPort]packetID{}, interrupt: interrupt}
		q.waiting[p.destination] = d
		q.running.Go(func() { q.serve(ctx, probing, p.destination) })
	}
	// The older SYN passes in place of its retransmission, because a firewall may be dropping the probes.
	if older, retransmitted := d.packets[p.source]; retransmitted {
		q.kernel.decide(older, accept)
	}
	d.packets[p.source] = p.id
}

// serve releases the SYNs for an address when it responds, or when probing ends.
func (q *Queue) serve(ctx, probing context.Context, address netip.AddrPort) {
	awaitResponse(probing, q.namespace, address)
	next := accept
	if probing.Err() != nil {
		next = repeat
	}
	for _, id := range q.take(address) {
		q.kernel.decide(id, next)
		if !retry.Sleep(ctx, releaseInterval) {
			return
		}
	}
}

// take removes a destination, and returns its packets in the order of their arrival.
func (q *Queue) take(address netip.AddrPort) []packetID {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.waiting[address]
	d.interrupt()
	delete(q.waiting, address)
	return slices.Sorted(maps.Values(d.packets))
}
