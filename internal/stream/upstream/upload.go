package upstream

import (
	"bufio"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"
)

// clientBody reads the body of a request, and enforces the client's idle timeout ([Options.IdleTimeout]).
type clientBody struct {
	body        io.Reader
	control     *http.ResponseController
	idleTimeout time.Duration

	// See readAhead.
	ahead   []byte
	pending chan part
	failure error // follows ahead

	mu          sync.Mutex // guards interrupted and the deadline
	interrupted bool
}

func (q *Request) clientBody() *clientBody {
	if q.from == nil {
		q.from = &clientBody{
			body: q.in.Body, control: http.NewResponseController(q.w), idleTimeout: q.options.IdleTimeout,
		}
	}
	return q.from
}

func (b *clientBody) readClient(p []byte) (int, error) {
	if b.idleTimeout > 0 {
		b.setDeadline(time.Now().Add(b.idleTimeout))
		defer b.setDeadline(time.Time{}) // waiting for the backend is not the client's silence
	}
	return b.body.Read(p)
}

func (b *clientBody) setDeadline(t time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.interrupted {
		_ = b.control.SetReadDeadline(t) // if it fails, so does Read
	}
}

// interrupt makes present and later calls of Read fail.
func (b *clientBody) interrupt() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.interrupted = true
	_ = b.control.SetReadDeadline(time.Unix(1, 0)) // if it fails, so does Read
}

// upload sends a long body while the request's goroutine waits for the response, which may come first.
type upload struct {
	from   *clientBody
	to     *conn
	read   atomic.Bool // the client has sent all
	failed atomic.Bool // the client is to blame
	sent   chan bool   // gets whether the backend was sent all
}

func (q *Request) startUpload() *upload {
	u := &upload{from: q.clientBody(), to: q.conn, sent: make(chan bool, 1)}
	_ = u.from.control.EnableFullDuplex() // HTTP/1 and 2 both have it
	go func() { u.sent <- u.run(q.in, q.options.Origin) == nil }()
	return u
}

func (u *upload) run(r *http.Request, origin Origin) error {
	write := func(p []byte, _ bool) error {
		_, err := u.to.Write(p)
		return err
	}
	if r.ContentLength < 0 {
		buffered := bufio.NewWriter(u.to) // keeps the first error for Flush
		chunks := httputil.NewChunkedWriter(buffered)
		write = func(p []byte, last bool) error {
			_, _ = chunks.Write(p)
			if last {
				_ = chunks.Close()
				trailer := maps.Clone(r.Trailer)
				maps.DeleteFunc(trailer, origin.isForgedBy)
				_ = trailer.Write(buffered)
				_, _ = buffered.WriteString("\r\n")
			}
			return buffered.Flush()
		}
	}
	left := r.ContentLength
	readErr, writeErr := pump(u.from, r.ContentLength > 0, func(p []byte, last bool) error {
		if left -= int64(len(p)); last || left == 0 {
			u.read.Store(true) // before the backend can respond
		}
		return write(p, last)
	})
	if readErr != nil {
		u.failed.Store(true)
		u.to.cut() // the backend must not take a part for the whole
		return readErr
	}
	return writeErr
}

// end waits for the upload's goroutine, and reports whether the connection to the backend is still reusable. If the
// client has not sent all, its connection must not be used again: see Answer and Refuse.
func (u *upload) end(reusable bool) bool {
	if u.read.Load() && reusable {
		select {
		case all := <-u.sent:
			return all
		case <-time.After(50 * time.Millisecond): // the backend has responded without reading all
		}
	}
	u.to.cut()
	if u.read.Load() {
		<-u.sent
		return false
	}
	u.from.interrupt()
	<-u.sent
	_ = u.from.control.SetReadDeadline(time.Now().Add(restOfBody)) // fails if the client has gone
	return false
}
