package upstream

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// This file copies a backend's response to the client, including streams, trailers and WebSocket tunnels. Writes are
// limited by Options.IdleTimeout, the client's idle timeout. A cork combines TLS records into one write (cork.go).

// Answer forwards the whole response that Send received to the client. If that fails, it panics with
// http.ErrAbortHandler, so that the client does not mistake a truncated response for a complete one.
func (q *Request) Answer() {
	defer q.Drop()
	if q.resp.StatusCode == http.StatusSwitchingProtocols {
		q.tunnel()
		return
	}
	resp, h := q.resp, q.w.Header()
	copyHeaders(h, resp.Header)
	if _, has := h["Content-Type"]; !has {
		h["Content-Type"] = nil // or net/http would guess one
	}
	if len(resp.Trailer) > 0 {
		h.Set("Trailer", namesOf(resp.Trailer))
	}
	early := q.upload != nil && !q.upload.read.Load()
	if early && q.in.ProtoMajor == 1 {
		h.Set("Connection", "close") // the rest of the body must never be read as a request
	}
	q.w.WriteHeader(resp.StatusCode)
	switch {
	case q.held != nil:
		q.write((*q.held)[:resp.ContentLength], early)
	case resp.Body == http.NoBody:
		q.write(nil, early)
	default:
		q.stream(early)
	}
	q.whole = true
}

// stream passes on the body as it arrives. The last part is left to net/http, which sends it with the end of the
// message, unless flushLast is set.
func (q *Request) stream(flushLast bool) {
	resp := q.resp
	if resp.ContentLength != 0 && (q.conn == nil || q.conn.reader.Buffered() == 0) {
		q.write(nil, true) // the first part may take long
	}
	err, _ := pump(resp.Body, resp.ContentLength > smallSize, func(p []byte, last bool) error {
		// Without a flush, net/http would give a short body a length, and then could not add trailers.
		q.write(p, !last || flushLast || len(resp.Trailer) > 0)
		return nil
	})
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	q.grpcStatus = cmp.Or(resp.Trailer.Get("Grpc-Status"), q.grpcStatus)
	for name, values := range resp.Trailer {
		q.w.Header()[http.TrailerPrefix+name] = values
	}
}

func (q *Request) write(p []byte, flush bool) {
	write := q.write1
	if q.in.ProtoMajor == 2 {
		write = q.write2
	}
	if write(p, flush) != nil {
		panic(http.ErrAbortHandler)
	}
}

func (q *Request) write1(p []byte, flush bool) (err error) {
	q.limitWrite() // it stays for what net/http writes after the handler
	if cork := q.options.Cork; cork != nil && len(p) >= smallSize {
		cork.hold()
		defer func() { err = cmp.Or(cork.release(), err) }()
		flush = true
	}
	if _, err = q.w.Write(p); err != nil || !flush {
		return err
	}
	return http.NewResponseController(q.w).Flush()
}

func (q *Request) write2(p []byte, flush bool) error {
	// A limit costs two messages to the connection's goroutine, and a short write only fills a buffer.
	if flush || len(p) >= smallSize {
		q.limitWrite()
		defer q.unlimitWrite()
	}
	if len(p) > 0 { // some statuses allow no call of Write
		if _, err := q.w.Write(p); err != nil {
			return err
		}
	}
	if !flush {
		return nil
	}
	return http.NewResponseController(q.w).Flush()
}

func (q *Request) limitWrite() {
	if q.options.IdleTimeout > 0 {
		// If this fails, so does Write.
		_ = http.NewResponseController(q.w).SetWriteDeadline(time.Now().Add(q.options.IdleTimeout))
	}
}

func (q *Request) unlimitWrite() {
	if q.options.IdleTimeout > 0 {
		_ = http.NewResponseController(q.w).SetWriteDeadline(time.Time{}) // fails if the client has gone
	}
}

// tunnel joins client and backend after a switch of protocols, until both directions have ended.
func (q *Request) tunnel() {
	if q.upload != nil && !q.upload.read.Load() {
		panic(http.ErrAbortHandler) // two goroutines would read from the client
	}
	client, buffered, err := http.NewResponseController(q.w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	backend := q.conn
	closeBoth := func() {
		_ = client.Close() // closing twice is harmless
		backend.cut()
	}
	defer closeBoth()
	defer context.AfterFunc(q.ctx, closeBoth)()
	var head bytes.Buffer
	fmt.Fprintf(&head, "HTTP/1.1 101 %s\r\n", http.StatusText(http.StatusSwitchingProtocols))
	_ = q.resp.Header.Write(&head) // a Buffer does not fail
	head.WriteString("\r\n")
	early, _ := buffered.Peek(buffered.Reader.Buffered()) // cannot fail

	join := func(to net.Conn, from io.Reader, silence time.Duration) {
		readErr, writeErr := pump(from, false, func(p []byte, _ bool) error {
			if silence > 0 {
				_ = to.SetWriteDeadline(time.Now().Add(silence)) // or Write fails too
			}
			_, err := to.Write(p)
			return err
		})
		if readErr != nil || writeErr != nil || upgrade.CloseWrite(to) != nil {
			closeBoth()
		}
	}
	var up sync.WaitGroup
	up.Go(func() { join(backend.Conn, io.MultiReader(bytes.NewReader(early), client), 0) })
	join(client, io.MultiReader(&head, backend.reader), q.options.IdleTimeout)
	if q.options.IdleTimeout > 0 {
		// The backend has ended. A client that never does must not keep the request open.
		_ = client.SetReadDeadline(time.Now().Add(q.options.IdleTimeout)) // fails if it is closed
	}
	up.Wait()
}
