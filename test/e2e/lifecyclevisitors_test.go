package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	arrivalInterval = 500 * time.Millisecond
	visitorTimeout  = 5 * time.Second
)

// visitResult is what one visitor got.
type visitResult struct {
	arrived  time.Time
	err      error
	timedOut bool
}

// startArrivals starts a visit at every interval, whether or not the earlier ones have ended. A client that waited for
// its last response would count an outage with held connections as one failure, and one with refusals as many.
// The returned function lets the open visits end, and returns all results.
func startArrivals(
	t *testing.T, interval, timeout time.Duration, visit func(ctx context.Context, turn int) error,
) func() []visitResult {
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		results []visitResult
	)
	arrive := func(turn int) {
		arrived := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		err := visit(ctx, turn)
		mu.Lock()
		defer mu.Unlock()
		timedOut := err != nil && ctx.Err() != nil
		results = append(results, visitResult{arrived, err, timedOut || errors.Is(err, context.DeadlineExceeded)})
	}
	arriving, stop := context.WithCancel(t.Context())
	t.Cleanup(running.Wait)
	running.Go(func() {
		ticks := time.Tick(interval)
		for turn := 0; arriving.Err() == nil; turn++ {
			running.Go(func() { arrive(turn) })
			select {
			case <-arriving.Done():
			case <-ticks:
			}
		}
	})
	return func() []visitResult {
		stop()
		running.Wait()
		return results
	}
}

func visitPage(url string) func(context.Context, *appAccess) error {
	return func(ctx context.Context, a *appAccess) error {
		client := a.httpClient()
		defer client.CloseIdleConnections() // also ends a dial that has outlived its request
		_, err := fetchBody(ctx, client, http.MethodGet, url, nil)
		return err
	}
}

// countVisits sends visitors to the application until the returned function is called, which returns the table's cell.
// Visits must work at both ends, so that the count covers the whole outage and nothing else.
func (w *lifecycle) countVisits(t *testing.T) func() string {
	visit := func(ctx context.Context, turn int) error { return w.app.visit(ctx, w.access.forVisitor(turn)) }
	served := func() error { return w.visitOnce(t) }
	eventually(t, "a visitor is served", stepTimeout, served)
	finish := startArrivals(t, arrivalInterval, visitorTimeout, visit)
	return func() string {
		eventually(t, "a visitor is served again", stepTimeout, served)
		results := finish()
		for _, r := range results {
			if r.err != nil {
				t.Logf("the visitor of %s: %v", r.arrived.Format("15:04:05.000"), r.err)
			}
		}
		t.Logf("%d visitors, failed (timed out): %s", len(results), visitsCell(results))
		return visitsCell(results)
	}
}

// visitOnce sends one visitor's request.
func (w *lifecycle) visitOnce(t *testing.T) error {
	ctx, cancel := context.WithTimeout(t.Context(), visitorTimeout)
	defer cancel()
	return w.app.visit(ctx, w.access.forVisitor(0))
}

// visitsCell returns the number of failed visits, with the timeouts among them.
func visitsCell(results []visitResult) string {
	failed, timeouts := 0, 0
	for _, r := range results {
		if r.err != nil {
			failed++
		}
		if r.timedOut {
			timeouts++
		}
	}
	if timeouts > 0 {
		return fmt.Sprintf("%d (%d)", failed, timeouts)
	}
	return strconv.Itoa(failed)
}

// Holding connections through an outage of 20 s saves only the visitors of its last 5 s.
func TestVisitorsCountHeldConnections(t *testing.T) {
	for held, want := range map[bool]string{false: "40", true: "30 (30)"} {
		synctest.Test(t, func(t *testing.T) {
			outage, cancel := context.WithTimeout(t.Context(), 20*time.Second-time.Millisecond)
			defer cancel()
			finish := startArrivals(t, arrivalInterval, visitorTimeout, func(ctx context.Context, _ int) error {
				if !held && outage.Err() == nil {
					return errors.New("refused")
				}
				select {
				case <-outage.Done():
				case <-ctx.Done():
				}
				return ctx.Err()
			})
			time.Sleep(time.Minute)
			if got := visitsCell(finish()); got != want {
				t.Errorf("held: %t: got %s, want %s", held, got, want)
			}
		})
	}
}
