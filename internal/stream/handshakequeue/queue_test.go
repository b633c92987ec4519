package handshakequeue

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHandshakesTakeTurns(t *testing.T) {
	for clients, want := range map[int]time.Duration{1: 0, 10: 9 * turnTime, 3000: waitLimit} {
		synctest.Test(t, func(t *testing.T) {
			q := &queue{turns: make(chan struct{}, 1)}
			var admitted atomic.Int64
			var all sync.WaitGroup
			began := time.Now()
			for range clients {
				all.Go(func() {
					if q.wait() {
						admitted.Add(1)
					}
				})
			}
			all.Wait()
			turns, got := min(clients, int(waitLimit/turnTime)), int(admitted.Load())
			if took := time.Since(began); took != want || got < turns || got > turns+shortQueue+1 {
				t.Errorf("%d of %d clients were admitted in %s, want %d in %s", got, clients, took, turns, want)
			}
		})
	}
}

func TestOnlySessionsInALongQueueAreRefused(t *testing.T) {
	other := context.Background()
	for name, c := range map[string]struct {
		ctx     context.Context
		waiting int64
		wait    time.Duration
		refused bool
	}{
		"long queue":  {ForSession(other), shortQueue, waitLimit, true},
		"short queue": {ForSession(other), shortQueue - 1, waitLimit, false},
		"no session":  {other, shortQueue, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &queue{} // no turn ever comes
			q.waiting.Store(c.waiting)
			var begun atomic.Bool
			// This server has no certificate, so a handshake that begins ends with another alert.
			config := q.wrap(&tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
				begun.Store(true)
				return nil, nil
			}})
			client, server := net.Pipe()
			defer client.Close()
			go func() { _ = tls.Server(server, config).Handshake() }()
			began := time.Now()
			err := tls.Client(client, &tls.Config{ServerName: "manager", NextProtos: Protocols(c.ctx)}).Handshake()
			if Refused(err) != c.refused || begun.Load() == c.refused || time.Since(began) != c.wait {
				t.Errorf("%s: %v after %s; handshake begun: %t", name, err, time.Since(began), begun.Load())
			}
		})
	}
}
