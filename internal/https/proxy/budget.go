package proxy

import (
	"container/list"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file keeps the reverse proxy within its memory limit: it closes idle connections, and then makes new connections
// and requests wait. Each of these is charged an estimate at once. What the estimates miss, such as long headers, the
// buffers of HTTP/2 and the table, is measured after each garbage collection.

// What a connection and a request use at least, and what the proxy and TLS buffer of a long body.
const connCost, requestCost, uploadBuffers = 20 << 10, 20 << 10, 128 << 10

// Percentages of the limit. The garbage collector needs the rest.
const (
	connMark    = 60 // above it, new connections wait
	requestMark = 75 // above it, requests wait too
	othersMark  = 30 // the most that other proxies can take, so that a successor can always serve
)

const (
	// minIdle is how long a client must have been silent to lose its connection. It covers a handshake's round trip
	// with a lost packet, and the pause between the requests for a page.
	minIdle = 2 * time.Second
	// reserved is how many connections of each listener, and how many requests, never wait. So visitors who fill port
	// 443 do not block ACME challenges on port 80.
	reserved = 16
	// retryRoom is the pause between two attempts to get memory.
	retryRoom = 10 * time.Millisecond
)

// Memory is what a proxy may use, in bytes.
type Memory struct {
	// Limit is for all proxies of the node. Zero: no limit.
	Limit int64
	// Others is what the other proxies use, during an upgrade.
	Others int64
}

// budget accounts for the memory of one proxy.
type budget struct {
	log     *slog.Logger
	collect func() // see Options
	full    pacing.Failure

	waiting  atomic.Int32  // listeners and requests
	requests atomic.Int32  // that are charged
	turn     chan struct{} // has an element while a request tries to get memory; the others queue for it

	mu sync.Mutex // guards the fields below
	Memory
	charged  int64
	missed   int64     // by the estimates, when it was last measured
	measured time.Time // when that was, or when collect was called
	idle     list.List // of the *clientConn that have no request, oldest first
}

// LimitMemory replaces the limit.
func (p *Proxy) LimitMemory(m Memory) {
	p.budget.mu.Lock()
	p.budget.Memory = m
	p.budget.mu.Unlock()
	// A predecessor has no new connections that would close its idle ones. The caller need not wait for thousands.
	go p.budget.take(0, connMark, false)
}

// NoteMemory tells the proxy what its process has in use after a garbage collection.
func (p *Proxy) NoteMemory(live int64) {
	b := &p.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.missed, b.measured = max(live-b.charged, 0), time.Now()
}

// UsedMemory returns what the proxy has in use, without garbage.
func (p *Proxy) UsedMemory() int64 {
	p.budget.mu.Lock()
	defer p.budget.mu.Unlock()
	return p.budget.charged + p.budget.missed
}

// fits reports whether cost can be added without passing the mark. The caller holds mu.
func (b *budget) fits(cost, mark int64) bool {
	return b.Limit == 0 || b.charged+b.missed+cost+min(b.Others, b.Limit*othersMark/100) <= b.Limit*mark/100
}

// crowded reports whether new connections would have to make room.
func (b *budget) crowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.fits(0, connMark)
}

// take charges cost if it fits below the mark, or if force is set. It closes idle connections to make it fit.
func (b *budget) take(cost, mark int64, force bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.fits(cost, mark) {
		now := time.Now()
		if b.collect != nil && now.Sub(b.measured) > minIdle { // a proxy in which all wait makes no garbage
			b.measured = now
			go b.collect()
		}
		c := b.takeIdle(now)
		if c == nil && !force {
			return false
		} else if c == nil {
			break
		}
		b.mu.Unlock()
		_ = c.Close() // its client may have closed it too
		b.mu.Lock()
	}
	b.charged += cost
	return true
}

func (b *budget) release(cost int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.charged -= cost
}

// takeIdle removes the connection that has been idle for longest from the list. It passes over those on which a request
// is arriving or a response is still leaving. The caller holds mu.
func (b *budget) takeIdle(now time.Time) *clientConn {
	for e := b.idle.Front(); e != nil; e = b.idle.Front() {
		c := e.Value.(*clientConn)
		if now.Sub(c.idleSince) < minIdle {
			break
		}
		if !upstream.InTransit(c.Conn) && now.Sub(c.accepted)-time.Duration(c.lastRead.Load()) >= minIdle {
			b.idle.Remove(e)
			return c
		}
		c.idleSince = now
		b.idle.MoveToBack(e)
	}
	return nil
}

// noteState lists a connection as idle while it has no request, also before its first one.
func (b *budget) noteState(c *clientConn, state http.ConnState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.idle != nil {
		b.idle.Remove(c.idle) // does nothing the second time
	}
	if state == http.StateNew || state == http.StateIdle {
		c.idle, c.idleSince = b.idle.PushBack(c), time.Now()
	}
}

// await charges cost as soon as it fits, or the count is less than reserved. It gives up when ctx ends.
func (b *budget) await(ctx context.Context, cost, mark int64, count *atomic.Int32) bool {
	for !b.take(cost, mark, count.Load() < reserved) {
		if log, _ := b.full.Failed(time.Now(), ""); log {
			b.log.Warn("proxy is at its memory limit", "effect", "new connections and requests wait",
				"todo", "add replicas if they are slow; otherwise spread the clients over more nodes, or add memory")
		}
		b.waiting.Add(1)
		again := retry.Sleep(ctx, retryRoom)
		b.waiting.Add(-1)
		if !again {
			return false
		}
	}
	count.Add(1)
	return true
}

// admit charges a request, which may wait for up to timeout. If it returns true, the caller must call finish.
func (b *budget) admit(r *http.Request, from *clientConn, timeout time.Duration) (cost int64, ok bool) {
	alone, buffers := from.requests.Add(1) == 1, int64(uploadBuffers)
	if r.ProtoMajor == 2 && r.ContentLength != 0 && from.uploads.Add(1) == 1 { // all streams share the window
		buffers += http2Window
	}
	body := bufferedBody(r, buffers)
	cost = requestCost + body
	if b.take(cost, requestMark, b.requests.Load() < reserved) {
		b.requests.Add(1)
		return cost, true
	}
	// Waiting does not hold back a client of HTTP/2. It can send hundreds of requests, and fill the window with bodies.
	if isSmallAndAlone := alone && body <= requestCost; r.ProtoMajor == 1 || isSmallAndAlone {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		select {
		case b.turn <- struct{}{}:
			ok = b.await(ctx, cost, requestMark, &b.requests)
			<-b.turn
		case <-ctx.Done():
		}
	}
	if !ok {
		from.endRequest(r)
	}
	return cost, ok
}

func (b *budget) finish(r *http.Request, from *clientConn, cost int64) {
	from.endRequest(r)
	b.requests.Add(-1)
	b.release(cost)
}

func (c *clientConn) endRequest(r *http.Request) {
	c.requests.Add(-1)
	if r.ProtoMajor == 2 && r.ContentLength != 0 {
		c.uploads.Add(-1)
	}
}

// bufferedBody returns how much of a body the proxy may come to hold, which can be long after the request's start.
// Streams of gRPC are only measured: most are nearly silent, and there may be very many.
func bufferedBody(r *http.Request, buffers int64) int64 {
	if r.ContentLength < 0 && !upstream.IsGRPC(r) {
		return buffers
	}
	return min(max(r.ContentLength, 0), buffers)
}
