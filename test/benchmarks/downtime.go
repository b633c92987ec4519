package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	// The sum of these two bounds the error of each outage.
	meterInterval, meterTimeout = 50 * time.Millisecond, 200 * time.Millisecond
	// shortestOutage is the least time between two responses that counts as downtime.
	shortestOutage = 500 * time.Millisecond
)

// downtimeMeter adds up the times in which none of several URLs responds, from the first response on. The longest gap
// would be too little for a replica that returns, and is then stopped.
type downtimeMeter struct {
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu           sync.Mutex
	lastResponse time.Time
	total        time.Duration
}

func startDowntimeMeter(ctx context.Context, urls ...string) *downtimeMeter {
	m := &downtimeMeter{}
	ctx, m.cancel = context.WithCancel(ctx)
	for _, url := range urls {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: meterTimeout}
		m.clients.Go(func() {
			for retry.Sleep(ctx, meterInterval) {
				if get(ctx, client, url) == nil {
					m.recordResponse()
				}
				client.CloseIdleConnections() // ends a dial that has outlived its request
			}
		})
	}
	return m
}

func (m *downtimeMeter) stop() {
	m.cancel()
	m.clients.Wait()
}

func (m *downtimeMeter) recordResponse() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if gap := time.Since(m.lastResponse); !m.lastResponse.IsZero() && gap >= shortestOutage {
		m.total += gap
	}
	m.lastResponse = time.Now()
}

func (m *downtimeMeter) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprintf("%.1f s", m.total.Seconds())
}

// waitForResponses waits until each meter has had a new response.
func waitForResponses(ctx context.Context, meters []*downtimeMeter) error {
	began := time.Now()
	isWaiting := func(m *downtimeMeter) bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.lastResponse.Before(began)
	}
	return waitUntil(ctx, "the service responds", func(context.Context) (bool, error) {
		return !slices.ContainsFunc(meters, isWaiting), nil
	})
}
