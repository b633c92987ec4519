package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	probeInterval = 25 * time.Millisecond
	probeTimeout  = time.Second
	pageTimeout   = 2 * time.Second
	// startTimeout is how long a newly started service may take to respond.
	startTimeout = 10 * time.Second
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

func fetch(ctx context.Context, client *http.Client, u string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", u, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// waitForAnswer waits until an address responds.
func waitForAnswer(ctx context.Context, u string) error {
	client := &http.Client{Timeout: pageTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for deadline := time.Now().Add(startTimeout); ; {
		err := fetch(ctx, client, u)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s did not respond within %s: %w"+againHint, u, startTimeout, err)
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// sleep waits for d or the end of ctx, which it returns.
func sleep(ctx context.Context, d time.Duration) error {
	if !retry.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
