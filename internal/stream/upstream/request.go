package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// This file forwards one client request to a backend. Begin prepares it, Send makes one attempt, and Answer or Drop
// ends that attempt. The caller chooses the backends, and decides whether to retry (doc.go has the loop).

// MaxSends limits how many backends may fail one request. Otherwise a request that crashes its backend could crash
// them all.
const MaxSends = 3

const (
	// maxShortBody is the size up to which a request's body is read first, and then sent with the headers. It fits into
	// the buffer of a socket, so that writing it does not wait for the backend.
	maxShortBody = 16 << 10
	// restOfBody is how long net/http may read a body that nobody wants. Closing at once could destroy the response.
	restOfBody = 10 * time.Second
)

// ErrClient is in the error of Send if the client has not delivered the body.
var ErrClient = errors.New("the client did not send its whole request")

// Options are the settings for one request.
type Options struct {
	Origin Origin
	// IdleTimeout is the client's idle timeout: how long the client may take to send the next part of its body, or to
	// accept the next part of the response. Zero: no limit. It does not hold for reading from gRPC streams and upgraded
	// connections.
	IdleTimeout time.Duration
	// LivenessDelay is the delay of the liveness check: how long a repeatable request waits for its response until the
	// backend's machine has to show that it is alive. Zero: for ever. Connections then get Go's default for keep-alive.
	LivenessDelay time.Duration
	// Hold is how long Send waits for the rest of a short response. Zero: for ever.
	Hold time.Duration
	// Cork, if it is set, is below the TLS of the client's connection.
	Cork *Cork
}

// Request is a client's request on its way. Only the handler's goroutine may use it.
type Request struct {
	// Last makes Send ask the backend to close the connection after its response.
	Last bool
	// If Prefix is set, Send passes it as X-Forwarded-Prefix, and Path in place of the client's path. Both are escaped.
	Prefix, Path string

	w       http.ResponseWriter
	in      *http.Request
	options Options
	upgrade string
	grpc    bool
	body    []byte      // if it is short
	from    *clientBody // nil until the body is read

	// See Stream and Waits.
	prompt, subscribes bool
	sending, endless   atomic.Bool

	// Of the last response:
	status     int
	grpcStatus string

	// Of the present attempt:
	ctx    context.Context
	to     *Backend
	conn   *conn       // nil for gRPC
	detach func() bool // from ctx; false if that has cut conn
	upload *upload     // if the body is long
	resp   *http.Response
	held   *[]byte // the whole body of resp, if it is short
	whole  bool    // resp was read to its end
}

// Begin prepares a request. If it returns false, it has refused the request.
func Begin(w http.ResponseWriter, r *http.Request, options Options) (*Request, bool) {
	if !wellFormed(r) {
		Refuse(w, r, http.StatusBadRequest, "this method, address or host cannot be forwarded")
		return nil, false
	}
	q := &Request{w: w, in: r, options: options, grpc: IsGRPC(r)}
	if r.ProtoMajor == 1 {
		q.upgrade = upgradeOf(r.Header)
	}
	// Without a limit, a client could keep a request waiting here that would be refused anyway.
	if options.IdleTimeout > 0 && !q.grpc && q.readShortBody() != nil {
		Refuse(w, r, http.StatusBadRequest, ErrClient.Error())
		return nil, false
	}
	q.classify()
	return q, true
}

// readShortBody finds out the length of a body if that takes little, and reads a body that is short.
func (q *Request) readShortBody() error {
	if q.in.ContentLength < 0 && len(q.in.Trailer) == 0 {
		whole, err := q.clientBody().readAhead()
		if !whole || len(q.in.Trailer) > 0 { // only chunks can have trailers, which need not be announced
			return err
		}
		q.in = q.in.WithContext(q.in.Context()) // a copy
		q.in.ContentLength = int64(len(q.from.ahead))
	}
	if q.in.ContentLength <= 0 || q.in.ContentLength > maxShortBody {
		return nil
	}
	q.body = make([]byte, q.in.ContentLength)
	_, err := io.ReadFull(q.clientBody(), q.body)
	return err
}

// Refuse responds with a line of text, without waiting for the request's body.
func Refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	SkipBody(w, r)
	http.Error(w, text, status)
}

// SkipBody prepares a response that does not wait for the request's body.
func SkipBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		limit, control := time.Now().Add(restOfBody), http.NewResponseController(w)
		_ = control.SetWriteDeadline(limit) // fails if the client has gone
		if r.ContentLength != 0 {
			w.Header().Set("Connection", "close")
			_ = control.SetReadDeadline(limit)
		}
	}
}

// Head returns the status and the headers of the response, between Send and Answer.
func (q *Request) Head() (status int, h http.Header) { return q.status, q.resp.Header }

// Repeatable reports whether the request may be sent again after a backend has got it.
func (q *Request) Repeatable() bool { return q.in.ContentLength == 0 && safeMethod(q.in.Method) }

// Failed reports whether the response blames the backend, after Send has succeeded. For gRPC, that may show only after
// Answer.
func (q *Request) Failed() bool { return q.status >= 500 || isServerError(q.grpcStatus) }

// Send sends the request to a backend and waits for the response headers. For a repeatable request it also waits for a
// body of up to 64 KiB, so that the client has seen nothing if the backend fails in between. The end of ctx ends the
// attempt, also during Answer. Send may be called again after an error or Drop.
func (q *Request) Send(ctx context.Context, to *Backend) error {
	q.ctx, q.to = ctx, to
	err := q.send()
	if err != nil && ctx.Err() != nil && !Unsent(err) {
		return context.Cause(ctx)
	}
	if err == nil {
		q.status, q.grpcStatus = q.resp.StatusCode, q.resp.Header.Get("Grpc-Status")
		q.endless.Store(isStream(q.resp))
	}
	return err
}

func (q *Request) send() error {
	if q.grpc {
		return q.sendGRPC()
	}
	var earlier error
	if c := q.to.take(); c != nil {
		// The backend may have closed the connection just now. That is no reason to turn to another one.
		earlier = q.sendOn(c)
		if earlier == nil || !q.Repeatable() || c.received || Lost(earlier) {
			return earlier
		}
	}
	c, err := q.to.dial(q.ctx)
	if err != nil {
		return cmp.Or(earlier, err) // after an earlier attempt the request is not unsent
	}
	return q.sendOn(c)
}

func (q *Request) sendOn(c *conn) error {
	q.conn, q.detach, c.received = c, context.AfterFunc(q.ctx, c.cut), false
	if q.options.LivenessDelay > 0 && q.Repeatable() {
		c.watch(q.options.LivenessDelay)
		defer c.unwatch()
	}
	buf := small.get()
	// If writing fails, the backend may still have said why. Otherwise reading fails too.
	_, _ = c.Write(append(q.appendHead((*buf)[:0], cmp.Or(q.in.Host, q.to.Addr)), q.body...))
	small.put(buf)
	if q.in.ContentLength != 0 && q.body == nil {
		q.upload = q.startUpload()
	}
	err := q.receive()
	if err != nil {
		if q.upload != nil && q.upload.failed.Load() {
			err = ErrClient
		}
		q.Drop()
	}
	return err
}

// receive reads the response as far as Send promises.
func (q *Request) receive() error {
	for {
		resp, err := q.conn.readHead(q.in)
		if err != nil {
			return fmt.Errorf("read the answer: %w", err)
		}
		switch status := resp.StatusCode; {
		case status < 100:
			return fmt.Errorf("the response has status %d", status)
		case status == http.StatusSwitchingProtocols:
			if got := upgradeOf(resp.Header); got == "" || !strings.EqualFold(got, q.upgrade) {
				return fmt.Errorf("the backend switched to the protocol %q, but %q was asked for", got, q.upgrade)
			}
		case status < 200:
			q.inform(resp)
			continue
		}
		q.resp = resp
		if q.Repeatable() && resp.Body != http.NoBody && resp.ContentLength > 0 && resp.ContentLength <= largeSize {
			return q.holdBody()
		}
		return nil
	}
}

// holdBody reads the short body of a response. If that takes longer than Options.Hold, the response is passed on in
// parts.
func (q *Request) holdBody() error {
	c, resp := q.conn, q.resp
	if q.options.Hold > 0 && int64(c.reader.Buffered()) < resp.ContentLength {
		c.unwatch()
		_ = c.SetReadDeadline(time.Now().Add(q.options.Hold)) // if it fails, so does Read
		defer c.unwatch()
	}
	buffers := poolFor(int(resp.ContentLength))
	q.held = buffers.get()
	n, err := io.ReadFull(resp.Body, (*q.held)[:resp.ContentLength])
	if errors.Is(err, os.ErrDeadlineExceeded) {
		resp.Body = io.NopCloser(io.MultiReader(bytes.NewReader(bytes.Clone((*q.held)[:n])), resp.Body))
		buffers.put(q.held)
		q.held, c.failure = nil, nil
	} else if err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	return nil
}

// inform passes on a response that precedes the real one, such as Early Hints.
func (q *Request) inform(resp *http.Response) {
	if resp.StatusCode == http.StatusContinue || !q.in.ProtoAtLeast(1, 1) || q.upload != nil {
		return // during an upload, net/http may be writing its own "100 Continue"
	}
	h := q.w.Header()
	own := maps.Clone(h)
	clear(h)
	copyHeaders(h, resp.Header)
	q.limitWrite()
	q.w.WriteHeader(resp.StatusCode)
	q.unlimitWrite()
	clear(h)
	maps.Copy(h, own)
}

// Drop ends the present attempt. After Send has succeeded, call either Answer or Drop.
func (q *Request) Drop() {
	reusable := q.detach != nil && q.detach() && q.whole
	if q.upload != nil {
		reusable = q.upload.end(reusable)
	}
	switch c := q.conn; {
	case c == nil:
		if q.resp != nil {
			_ = q.resp.Body.Close() // it was only read
		}
	case reusable && !q.Last && !q.resp.Close && c.reader.Buffered() == 0:
		q.to.keep(c)
	default:
		c.cut()
	}
	if q.held != nil {
		poolFor(len(*q.held)).put(q.held)
	}
	q.conn, q.detach, q.upload, q.resp, q.held, q.whole = nil, nil, nil, nil, nil, false
}
