package main

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// A request computes only when it has a place, and does not wait for one forever.
func TestRequestsWaitForTheirTurn(t *testing.T) {
	const never = time.Hour
	for _, tc := range []struct {
		name             string
		freed, clientEnd time.Duration
		status           int
		after            time.Duration
	}{
		{"a place becomes free", time.Second, never, http.StatusOK, time.Second},
		{"no place becomes free", never, never, http.StatusServiceUnavailable, maxWait},
		{"the client gives up", never, time.Second, statusClientGone, time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newService("r1", slog.New(slog.DiscardHandler))
				svc.queue = newQueue(1)
				get := func(ctx context.Context, target string) int {
					w := httptest.NewRecorder()
					svc.handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", target, nil))
					return w.Code
				}
				if err := svc.queue.enter(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got := get(t.Context(), "/healthz"); got != http.StatusOK {
					t.Errorf("a busy replica answers its health check with %d", got)
				}
				free := time.AfterFunc(tc.freed, svc.queue.leave)
				ctx, cancel := context.WithTimeout(t.Context(), tc.clientEnd)
				defer cancel()
				began := time.Now()
				if got := get(ctx, "/primes?start=1&end=10"); got != tc.status || time.Since(began) != tc.after {
					t.Errorf("got %d after %s; want %d after %s", got, time.Since(began), tc.status, tc.after)
				}
				if free.Stop() {
					svc.queue.leave()
				}
				if got := get(t.Context(), "/primes?start=1&end=10"); got != http.StatusOK {
					t.Errorf("the request has kept its place: the next one gets %d", got)
				}
			})
		})
	}
}
