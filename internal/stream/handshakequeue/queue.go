// Package handshakequeue rate-limits the TLS handshakes of new agent sessions on a manager.
//
// The handshake is the most expensive part of a new session. If thousands run at once, all of them time out, the agents
// try again, and the heartbeats of other nodes wait behind them. So a handshake waits for its turn before the manager
// computes anything, and is refused if the queue is too long. Other connections, such as those of raft, never wait.
package handshakequeue

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// Protocol is offered by ALPN to say that a connection is for a session. No server selects it.
	Protocol = "miniswarm-session/1"
	// RetryAfter is how long a refused agent waits at least. A TLS alert cannot name a time.
	RetryAfter = time.Second

	// turnTime is about the CPU time of one handshake. A turn, the permit to begin a handshake, expires after this
	// time, so a slow client holds up nobody.
	turnTime = time.Millisecond
	// waitLimit leaves a client most of its time for the handshake itself.
	waitLimit = time.Second
	// shortQueue is a length at which nobody is refused. Such a queue is slow only if the whole machine has stalled.
	shortQueue = 32
)

var errBusy = errors.New("too many nodes are connecting at once; refused nodes try again by themselves")

type sessionKey struct{}

// ForSession marks the context of a dial as that of a new session.
func ForSession(ctx context.Context) context.Context {
	return context.WithValue(ctx, sessionKey{}, true)
}

// Protocols returns what a client offers by ALPN when it dials with ctx.
func Protocols(ctx context.Context) []string {
	if ctx.Value(sessionKey{}) != nil {
		return []string{"http/1.1", Protocol}
	}
	return []string{"http/1.1"}
}

// Refused reports whether the error of a client's handshake is the alert with which a full queue refuses it.
func Refused(err error) bool {
	const internalError = tls.AlertError(80) // crypto/tls does not export the type of received alerts
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && op.Err.Error() == internalError.Error()
}

// Wrap returns a server's configuration with a queue, which gives handshakes about half of the CPUs.
func Wrap(server *tls.Config, cpus int) *tls.Config {
	q := &queue{turns: make(chan struct{}, max(1, cpus/2))}
	return q.wrap(server)
}

type queue struct {
	turns   chan struct{} // has an element for each turn in progress
	waiting atomic.Int64
}

func (q *queue) wrap(server *tls.Config) *tls.Config {
	queued := server.Clone()
	queued.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, Protocol) && !q.wait() {
			return nil, errBusy
		}
		if server.GetConfigForClient == nil {
			return nil, nil
		}
		return server.GetConfigForClient(hello)
	}
	return queued
}

// wait reports whether a handshake may begin.
func (q *queue) wait() bool {
	length := q.waiting.Add(1)
	defer q.waiting.Add(-1)
	select {
	case q.turns <- struct{}{}:
	case <-time.After(waitLimit):
		return length <= shortQueue
	}
	time.AfterFunc(turnTime, func() {
		runtime.Gosched() // other work that is ready comes first, so turns are longer on a busy manager
		<-q.turns
	})
	return true
}
