package upstream

import (
	"io"
	"time"
)

// This file buffers the start of a request body of unknown length, so that the reverse proxy can forward a short one
// with a Content-Length header. upload.go defines clientBody.

// lengthWait is how long a body of unknown length may take to end, so that the backend can be told its length. Many
// programs take a chunked body for an empty one. A client that waits for the response before it sends more waits so
// much longer.
const lengthWait = time.Second

// part is the result of one Read.
type part struct {
	data []byte
	err  error
}

// readAhead reads until the body ends, exceeds largeSize, or takes lengthWait. Read returns all of it again. A deadline
// would break the body, so goroutines do the reading; the last one ends in Read or in [Request.End].
func (b *clientBody) readAhead() (whole bool, err error) {
	limit := time.NewTimer(lengthWait)
	defer limit.Stop()
	for buf := make([]byte, smallSize); len(b.ahead) <= largeSize; {
		next := make(chan part, 1)
		go func() {
			n, err := b.readClient(buf)
			next <- part{buf[:n], err}
		}()
		select {
		case <-limit.C:
			b.pending = next
			return false, nil
		case p := <-next:
			if b.ahead = append(b.ahead, p.data...); p.err == io.EOF {
				return true, nil
			} else if p.err != nil {
				return false, p.err
			}
		}
	}
	return false, nil
}

func (b *clientBody) Read(p []byte) (int, error) {
	if len(b.ahead) == 0 && b.pending != nil {
		last := <-b.pending
		b.ahead, b.failure, b.pending = last.data, last.err, nil
	}
	if len(b.ahead) > 0 {
		n := copy(p, b.ahead)
		b.ahead = b.ahead[n:]
		return n, nil
	}
	if b.failure != nil {
		return 0, b.failure
	}
	return b.readClient(p)
}

// End stops a pending read of the body. Call it before the handler returns if [Options.IdleTimeout], the client's idle
// timeout, is set.
func (q *Request) End() {
	if b := q.from; b != nil && b.pending != nil {
		b.interrupt()
		<-b.pending
		_ = b.control.SetReadDeadline(time.Now().Add(restOfBody)) // fails if the client has gone
	}
}
