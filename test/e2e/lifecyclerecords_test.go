package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// recordPause is the time between two records of an application.
const recordPause = 500 * time.Millisecond

// recordWriter writes numbered records all the time, and remembers what the application has acknowledged.
type recordWriter struct {
	// shortTimeout is set while a machine or the application is down. An unanswered request then ends after askLimit.
	shortTimeout atomic.Bool
	stop         func()
	access       *appAccess
	pause        time.Duration // between two records

	using  sync.Mutex // of client and number
	client recordClient
	number int

	mu           sync.Mutex
	acknowledged map[int]time.Time
	last         time.Time // of the newest acknowledgement
	result       error     // of the newest record
	inARow       int
	seen         clientView
}

// clientView is what a client has seen during one step.
type clientView struct {
	written int
	failed  []failedRequest
	away    time.Duration // the longest wait for an acknowledgement
	held    time.Duration // the sum of all waits above longWait
}

// longWait tells a request that was held for a replica from one that was only slow.
const longWait = 3 * time.Second

// cell returns the downtime in seconds, with the number of failed requests.
func (v clientView) cell() string {
	if len(v.failed) > 0 {
		return fmt.Sprintf("%.0f (%d)", v.away.Seconds(), len(v.failed))
	}
	return fmt.Sprintf("%.0f", v.away.Seconds())
}

func startRecords(ctx context.Context, access *appAccess, client recordClient, pause time.Duration) *recordWriter {
	ctx, cancel := context.WithCancel(ctx)
	r := &recordWriter{access: access, client: client, pause: pause, acknowledged: map[int]time.Time{}, last: time.Now()}
	var running sync.WaitGroup
	r.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		client.close()
	})
	running.Go(func() {
		for ctx.Err() == nil {
			_ = r.write(ctx) // take reports the failures
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
	return r
}

// write writes the next record.
func (r *recordWriter) write(ctx context.Context) error {
	r.using.Lock()
	defer r.using.Unlock()
	r.number++
	n := r.number
	limit := stepTimeout
	if r.shortTimeout.Load() {
		limit = askLimit
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := r.client.write(ctx, n)
	now := time.Now()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.result = err; err != nil {
		r.inARow = 0
		r.seen.failed = append(r.seen.failed,
			failedRequest{err: fmt.Errorf("record %d: %w", n, err), connected: r.access.lastConnected(), ended: now})
		return err
	}
	r.seen.written++
	wait := now.Sub(r.last) - r.pause
	r.seen.away = max(r.seen.away, wait)
	if wait > longWait {
		r.seen.held += wait
	}
	r.acknowledged[n], r.last = now, now
	r.inARow++
	return nil
}

func (r *recordWriter) lastResult() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.result
}

// expectFaults gives the client a short timeout, and returns when the current request has ended.
func (r *recordWriter) expectFaults() {
	r.using.Lock()
	defer r.using.Unlock()
	r.shortTimeout.Store(true)
}

// works returns a check that passes once so many records in a row were acknowledged, from now on.
func (r *recordWriter) works(records int) func() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.seen.written
	return func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n := min(r.seen.written-before, r.inARow); n < records {
			return fmt.Errorf("%d records in a row; the last failures: %v", n, r.seen.failed[max(len(r.seen.failed)-3, 0):])
		}
		return nil
	}
}

// take returns what the client has seen since the last call.
func (r *recordWriter) take() (seen clientView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen, r.seen = r.seen, clientView{}
	return seen
}

// missing returns when each record was acknowledged that the application does not have. It names a record only once.
func (r *recordWriter) missing(ctx context.Context) (map[int]time.Time, error) {
	r.using.Lock()
	defer r.using.Unlock()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	began := time.Now()
	has, err := r.client.list(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = r.last.Add(time.Since(began)) // the application was not away while it made the list
	if err != nil {
		return nil, err
	}
	lost := map[int]time.Time{}
	for n, when := range r.acknowledged {
		if !slices.Contains(has, n) {
			lost[n] = when
			delete(r.acknowledged, n)
		}
	}
	return lost, nil
}
