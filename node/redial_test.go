package node

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestLostSYNCostsNoSecond(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name                    string
		outage, roundTrip, want time.Duration
		connects                bool
	}{
		{"no loss", 0, ms, ms, true},
		{"a short outage", 100 * ms, ms, 201 * ms, true},
		{"a long way", 0, 700 * ms, 700 * ms, true},
		{"no answer", time.Hour, ms, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			_, err := dialRepeatedly(ctx, func(ctx context.Context) (net.Conn, error) {
				var response <-chan time.Time
				if time.Since(began) >= c.outage {
					response = time.After(c.roundTrip)
				}
				select {
				case <-response:
					conn, _ := net.Pipe()
					return conn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
			if took := time.Since(began); took != c.want || (err == nil) != c.connects {
				t.Errorf("%s: ended after %s with %v, want %s", c.name, took, err, c.want)
			}
		})
	}
}
