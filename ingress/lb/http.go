package lb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxSends limits how many backends may fail one request. Otherwise a request that crashes its backend could
	// crash them all.
	maxSends = 3
	// maxGivenUp limits how often a request is canceled because a backend is slow. After that the next backend may
	// take its time. More attempts would only add load.
	maxGivenUp = 2
)

// maxBuffered is the size up to which the answer to a repeatable request is read completely before the client gets
// any of it. So the request can be repeated if the backend fails in between.
const maxBuffered = 64 << 10

var errFirstByte = errors.New("the backend did not begin to answer within --first-byte-timeout")

// httpFront balances requests.
type httpFront struct {
	server *http.Server
	conns  sync.WaitGroup // the server's connections, until they are closed or upgraded
	work   sync.WaitGroup // handlers; that of an upgraded connection runs until its end
}

func newHTTPFront(b *Balancer, lives context.Context) *httpFront {
	f := &httpFront{}
	toSlog := slog.NewLogLogger(b.cfg.Log.Handler(), slog.LevelDebug) // mostly errors of clients
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = r.In.Host // the transport puts the backend here
			r.Out.Host = r.In.Host
			r.SetXForwarded()
		},
		Transport:  &resender{b},
		BufferPool: &buffers{},
		ErrorLog:   toSlog,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				return // the client has gone
			}
			b.turnedAway.Add(1)
			// net/http waits for the rest of the body, which no backend will read.
			if r.ContentLength != 0 {
				_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * time.Second))
			}
			b.cfg.Log.Debug("request failed", "method", r.Method, "uri", r.URL.RequestURI(), "err", err)
			if _, unsent := errors.AsType[*unsentError](err); unsent || errors.Is(err, errNoBackends) {
				w.Header().Set("Retry-After", "1")
				http.Error(w, "miniswarm lb: no backend can be reached", http.StatusServiceUnavailable)
				return
			}
			http.Error(w, "miniswarm lb: the backend failed before it answered", http.StatusBadGateway)
		},
	}
	f.server = &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f.work.Add(1)
			defer f.work.Done()
			b.requests.Add(1)
			proxy.ServeHTTP(w, r)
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

// newTransport returns the transport for one backend in HTTP mode.
func (b *Balancer) newTransport(be *backend) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := be.dial(ctx, b.cfg.DialTimeout, b.cfg.Dial)
			if err != nil {
				return nil, err
			}
			return &watchedConn{Conn: conn, closed: sync.OnceFunc(func() { be.forget(conn) })}, nil
		},
		DisableCompression:  true, // the client and the service decide about compression
		MaxIdleConnsPerHost: 512,
		IdleConnTimeout:     30 * time.Second,
	}
}

// watchedConn calls closed when it is closed.
type watchedConn struct {
	net.Conn
	closed func()
}

func (c *watchedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// resender is the RoundTripper of HTTP mode. It chooses a backend. If that fails and the request can be repeated
// safely, it chooses another one.
type resender struct{ balancer *Balancer }

// RoundTrip follows the rules in the package comment. It does not close the request's body, because the next attempt
// needs it. Its caller, ReverseProxy, closes it.
func (t *resender) RoundTrip(req *http.Request) (*http.Response, error) {
	b := t.balancer
	search := b.pool.search(b.cfg.Patience)
	repeatable := (req.Body == nil || req.Body == http.NoBody) && safeMethod(req.Method)
	for failed, givenUp := 0, 0; ; {
		be, err := search.next(req.Context())
		if err != nil {
			return nil, err
		}
		resp, err := b.send(req, be, repeatable, repeatable && givenUp < maxGivenUp)
		if err == nil {
			return resp, nil
		}
		search.failed(be, err)
		if req.Context().Err() != nil {
			return nil, err
		}
		if _, unsent := errors.AsType[*unsentError](err); unsent {
			continue
		}
		if errors.Is(err, errMarkedDown) || errors.Is(err, errFirstByte) {
			givenUp++
		} else {
			failed++
		}
		if !repeatable || failed == maxSends {
			return nil, fmt.Errorf("send the request to %s (attempt %d): %w", be.address, failed+givenUp, err)
		}
		b.resent.Add(1)
	}
}

// send sends req to one backend and returns the answer. Closing the answer's body releases the backend. With
// mayGiveUp the request is canceled if the backend is marked down or does not answer in time. That is possible until
// the answer begins or, if it is short, until it is complete. If there was no connection to send the request on, the
// error is an *unsentError.
func (b *Balancer) send(req *http.Request, be *backend, repeatable, mayGiveUp bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	var connected atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	out := req.WithContext(traced)
	address := *req.URL
	address.Host = be.address
	out.URL = &address
	if req.Body != nil && req.Body != http.NoBody {
		out.Body = heldBody{req.Body}
	}
	out.Close = req.Header.Get("Upgrade") == "" && be.total.Load()%int64(b.cfg.Reuse) == 0

	wait := func() bool { return true }
	if mayGiveUp {
		wait = be.answerWithin(b.cfg.FirstByteTimeout, cancel)
	}
	resp, err := be.transport.RoundTrip(out)
	if err == nil && repeatable && req.Method != http.MethodHead && resp.ContentLength > 0 &&
		resp.ContentLength <= maxBuffered {
		if err = buffer(resp); err != nil {
			_ = resp.Body.Close() // it is not used
		}
	}
	if !wait() && err == nil {
		// The request was canceled just when the answer began, which is lost.
		_ = resp.Body.Close() // it is not used
		err = errMarkedDown
	}
	if err != nil {
		if gaveUp := context.Cause(ctx); gaveUp != nil && req.Context().Err() == nil {
			err = gaveUp
		}
		cancel(nil)
		if _, unsent := errors.AsType[*unsentError](err); !unsent && !connected.Load() {
			err = &unsentError{be.address, err}
		}
		return nil, err
	}
	be.answered()
	done := sync.OnceFunc(func() {
		cancel(nil)
		be.release()
	})
	answer := &releasingBody{ReadCloser: resp.Body, done: done}
	resp.Body = answer
	if duplex, ok := answer.ReadCloser.(io.Writer); ok {
		resp.Body = &releasingDuplex{releasingBody: answer, Writer: duplex} // of an upgraded connection
	}
	return resp, nil
}

// buffer reads an answer's body into memory.
func buffer(resp *http.Response) error {
	body := make([]byte, resp.ContentLength)
	if _, err := io.ReadFull(resp.Body, body); err != nil {
		return fmt.Errorf("read the backend's answer: %w", err)
	}
	resp.Body = &bufferedBody{Reader: bytes.NewReader(body), Closer: resp.Body}
	return nil
}

// bufferedBody is a body in memory. Closing it closes the original body.
type bufferedBody struct {
	*bytes.Reader
	io.Closer
}

// answerWithin calls cancel with the reason when the backend is marked down, or when limit is over, if it is not
// zero. stop ends that, and reports whether cancel was not called and will not be.
func (be *backend) answerWithin(limit time.Duration, cancel context.CancelCauseFunc) (stop func() bool) {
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

// safeMethod reports whether requests with this method have no side effects, so that they can be repeated.
func safeMethod(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	default:
		return false
	}
}

// heldBody is a request's body that a transport cannot close, because the next attempt needs it.
type heldBody struct{ io.Reader }

func (heldBody) Close() error { return nil }

// releasingBody calls done when the answer was read or is no longer needed.
type releasingBody struct {
	io.ReadCloser
	done func()
}

func (r *releasingBody) Close() error {
	defer r.done()
	return r.ReadCloser.Close()
}

type releasingDuplex struct {
	*releasingBody
	io.Writer
}

// buffers provides copy buffers for ReverseProxy.
type buffers struct{ pool sync.Pool }

const bufferSize = 32 << 10

func (b *buffers) Get() []byte {
	if buf, ok := b.pool.Get().(*[bufferSize]byte); ok {
		return buf[:]
	}
	return make([]byte, bufferSize)
}

func (b *buffers) Put(buf []byte) { b.pool.Put((*[bufferSize]byte)(buf)) }
