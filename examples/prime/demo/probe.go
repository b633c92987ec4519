package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	probeInterval = 25 * time.Millisecond
	probeTimeout  = time.Second
)

// probe connects to some addresses at short intervals and records the failed connections. The kernel of the replica's
// host accepts a connection even if the replica is busy, so a success shows only that the routing mesh chose a running
// host. A refused connection met a replica that runs but does not listen yet, because the service has no health check.
type probe struct {
	end context.CancelFunc
	all sync.WaitGroup

	mu          sync.Mutex // guards all below
	failedAt    time.Time  // time of the failure; earlier connections are not counted
	attempts    int
	failed      int           // failed connections, without refused ones
	lastFailure time.Duration // from failedAt to the start of the last failed connection
	refused     int           // refused
}

// startProbe starts to connect. The probe ends with ctx or with stop.
func startProbe(ctx context.Context, addresses []string) *probe {
	ctx, end := context.WithCancel(ctx)
	p := &probe{end: end}
	for _, a := range addresses {
		p.all.Go(func() {
			tick := time.NewTicker(probeInterval)
			defer tick.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
					p.all.Go(func() { p.connect(ctx, a) })
				}
			}
		})
	}
	return p
}

func (p *probe) connect(ctx context.Context, address string) {
	began := time.Now()
	dialer := net.Dialer{Timeout: probeTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		_ = conn.Close() // no data was sent
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failedAt.IsZero() || began.Before(p.failedAt) {
		return
	}
	p.attempts++
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		p.refused++
	case err != nil:
		p.failed++
		p.lastFailure = max(p.lastFailure, began.Sub(p.failedAt))
	}
}

// start sets the time of the failure and starts to count.
func (p *probe) start(died time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failedAt = died
}

// stop ends the probe and waits for it.
func (p *probe) stop() {
	p.end()
	p.all.Wait()
}

// recovered returns the time from the failure to the start of the last failed connection, or zero.
func (p *probe) recovered() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastFailure
}
