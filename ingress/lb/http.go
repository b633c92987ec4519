package lb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file has the HTTP mode of "miniswarm lb", which balances single requests over backends. A failed request goes to
// another backend if it was certainly not sent, or if it is repeatable: it has a safe method, such as GET, and no body.

// maxGivenUp limits how often a request is canceled because a backend is slow. After that the next backend may take
// its time. More attempts would only add load.
const maxGivenUp = 2

var errFirstByte = errors.New("the backend did not respond within --first-byte-timeout")

// httpFront balances requests.
type httpFront struct {
	server *http.Server
	conns  sync.WaitGroup // the server's connections, until they are closed or upgraded
	work   sync.WaitGroup // handlers; that of an upgraded connection runs until its end
}

func newHTTPFront(b *Balancer, lives context.Context) *httpFront {
	f := &httpFront{}
	toSlog := slog.NewLogLogger(b.cfg.Log.Handler(), slog.LevelDebug) // mostly errors of clients
	f.server = &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f.work.Add(1)
			defer f.work.Done()
			b.requests.Add(1)
			b.serveRequest(w, r)
		}),
		BaseContext:       func(net.Listener) context.Context { return lives },
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          toSlog,
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				f.conns.Add(1)
				b.clients.Add(1)
				b.active.Add(1)
			case http.StateClosed, http.StateHijacked:
				f.conns.Done()
				b.active.Add(-1)
			}
		},
	}
	return f
}

func (f *httpFront) serve(ln net.Listener) error {
	if err := f.server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (f *httpFront) drain(ctx context.Context) bool { return f.server.Shutdown(ctx) == nil }

func (f *httpFront) wait() {
	_ = f.server.Close() // errors of closed connections do not matter
	f.conns.Wait()       // before work, so that no new handler can start
	f.work.Wait()
}

// newKeepAlivePool returns the pool of keep-alive connections to one backend in HTTP mode.
func (b *Balancer) newKeepAlivePool(be *backend) *upstream.Backend {
	return &upstream.Backend{
		Addr:   be.address,
		Dial:   func(ctx context.Context) (net.Conn, error) { return be.dial(ctx, b.cfg.DialTimeout, b.cfg.Dial) },
		Closed: be.forget,
	}
}

func (b *Balancer) serveRequest(w http.ResponseWriter, r *http.Request) {
	client, _, _ := net.SplitHostPort(r.RemoteAddr) // empty if it is no IP address
	r.Header.Del("Forwarded")
	req, ok := upstream.Begin(w, r, upstream.Options{Origin: upstream.Origin{For: client, Host: r.Host, Proto: "http"}})
	if !ok {
		return
	}
	err := b.deliver(r.Context(), req)
	if err == nil {
		return
	}
	if r.Context().Err() != nil {
		panic(http.ErrAbortHandler) // the client has gone
	}
	b.turnedAway.Add(1)
	b.cfg.Log.Debug("request failed", "method", r.Method, "uri", r.URL.RequestURI(), "err", err)
	if upstream.Unsent(err) || errors.Is(err, errNoBackends) {
		w.Header().Set("Retry-After", "1")
		upstream.Refuse(w, r, http.StatusServiceUnavailable, "miniswarm lb: no backend can be reached")
		return
	}
	upstream.Refuse(w, r, http.StatusBadGateway, "miniswarm lb: the backend failed before it responded")
}

// deliver chooses backends until one responds, by the rules in the package comment. After an error the client has got
// nothing.
func (b *Balancer) deliver(ctx context.Context, req *upstream.Request) error {
	search := b.pool.search(b.cfg.Patience)
	for failed, givenUp := 0, 0; ; {
		be, err := search.next(ctx)
		if err != nil {
			return err
		}
		if err = b.attempt(ctx, req, be, req.Repeatable() && givenUp < maxGivenUp); err == nil {
			return nil
		}
		search.failed(be, err)
		if ctx.Err() != nil {
			return err
		}
		if upstream.Unsent(err) {
			continue
		}
		if errors.Is(err, errMarkedDown) || errors.Is(err, errFirstByte) {
			givenUp++
		} else {
			failed++
		}
		if !req.Repeatable() || failed == upstream.MaxSends {
			return fmt.Errorf("send the request to %s (attempt %d): %w", be.address, failed+givenUp, err)
		}
		b.resent.Add(1)
	}
}

// attempt sends req to one backend. If the backend responds, attempt passes the response on and releases the backend.
// With mayGiveUp the request is canceled if the backend is marked down or does not respond in time. That is possible
// until the response begins or, if it is short, until it is complete.
func (b *Balancer) attempt(ctx context.Context, req *upstream.Request, be *backend, mayGiveUp bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	wait := func() bool { return true }
	if mayGiveUp {
		wait = be.respondWithin(b.cfg.FirstByteTimeout, cancel)
	}
	req.Last = be.total.Load()%int64(b.cfg.Reuse) == 0
	err := req.Send(ctx, be.keepAlivePool)
	if !wait() && err == nil {
		req.Drop() // the request was canceled just when the response began
		return errMarkedDown
	}
	if err != nil {
		return err
	}
	be.responded()
	defer be.release()
	req.Answer()
	return nil
}

// respondWithin calls cancel with the reason when the backend is marked down, or when limit is over, if it is not
// zero. stop ends that, and reports whether cancel was not called and will not be.
func (be *backend) respondWithin(limit time.Duration, cancel context.CancelCauseFunc) (stop func() bool) {
	stopWait := be.whenMarkedDown(func() { cancel(errMarkedDown) })
	if limit == 0 {
		return stopWait
	}
	timer := time.AfterFunc(limit, func() { cancel(errFirstByte) })
	return func() bool {
		inTime := timer.Stop()
		return stopWait() && inTime
	}
}
