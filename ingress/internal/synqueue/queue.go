// Package synqueue lets a held TCP connection proceed as soon as its replica listens. Without it, the connection waits
// for its client's next SYN, which can take as long again as the downtime.
//
// The rules in ingress/nft/queue.go put the SYNs to held ports into a netfilter queue, before conntrack and any
// firewall see them. A [Queue] leaves them there, and probes their destination until it responds. The SYNs then
// continue as if they had just arrived.
//
// The queue only saves time. If it is full or disabled, or the daemon does not run, the kernel lets SYNs pass, and the
// rules in ingress/nft/hold.go make the client retransmit.
package synqueue

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/vishvananda/netns"
)

const (
	// MaxPackets limits the queue, and with it the kernel's memory.
	MaxPackets = 4096
	// maxDestinations limits the probes. A port scan of a virtual IP would start one for each port.
	maxDestinations = 32
)

// Queue holds the SYNs of the network namespace in which it was opened. It is safe for concurrent use.
type Queue struct {
	kernel    *kernelQueue
	namespace netns.NsHandle
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu      sync.Mutex // guards all fields below
	enabled bool
	// waiting has the ids of the queued packets, by destination and source. Each destination has a goroutine.
	waiting map[netip.AddrPort]map[netip.AddrPort]packetID
}

// Open returns a disabled queue.
func Open() (*Queue, error) {
	namespace, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("open the network namespace: %w", err)
	}
	kernel, err := bind()
	if err != nil {
		return nil, errors.Join(err, namespace.Close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	q := &Queue{
		kernel: kernel, namespace: namespace, cancel: cancel,
		waiting: map[netip.AddrPort]map[netip.AddrPort]packetID{},
	}
	q.running.Go(func() { kernel.receive(func(p packet) { q.add(ctx, p) }) })
	return q, nil
}

// Update enables or disables the queue, and has the rules decide again about each SYN in it. Call it after they have
// changed.
func (q *Queue) Update(enabled bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if enabled != q.enabled {
		q.enabled = enabled
		q.kernel.enable(enabled)
	}
	for destination := range q.waiting {
		q.releaseLocked(destination, repeat)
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
	sources, probed := q.waiting[p.destination]
	canProbe := probed || p.destination.IsValid() && len(q.waiting) < maxDestinations
	if !q.enabled || !canProbe {
		q.kernel.decide(p.id, accept)
		return
	}
	if !probed {
		sources = map[netip.AddrPort]packetID{}
		q.waiting[p.destination] = sources
		q.running.Go(func() { q.releaseOnResponse(ctx, p.destination) })
	}
	// The newest SYN stays, because the client takes its age as the first sample of the round-trip time.
	if older, retransmitted := sources[p.source]; retransmitted {
		q.kernel.decide(older, drop)
	}
	sources[p.source] = p.id
}

func (q *Queue) releaseOnResponse(ctx context.Context, destination netip.AddrPort) {
	awaitResponse(ctx, q.namespace, destination, q.isEnabled)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.releaseLocked(destination, accept)
	delete(q.waiting, destination)
}

func (q *Queue) isEnabled() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.enabled
}

func (q *Queue) releaseLocked(destination netip.AddrPort, v verdict) {
	for _, id := range q.waiting[destination] {
		q.kernel.decide(id, v)
	}
	clear(q.waiting[destination])
}
