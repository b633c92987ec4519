package tasklog

import (
	"bufio"
	"net/http"
	"time"
)

// batchDelay is how long lines are collected before they are sent.
const batchDelay = 20 * time.Millisecond

// BatchWriter collects what is written within a short time and sends it at once.
type BatchWriter struct {
	// busy is full while the fields below are in use. A write may wait for its reader for any length of time.
	busy   chan struct{}
	buf    *bufio.Writer
	send   func() error
	timer  *time.Timer // nil while the buffer is empty
	closed bool
}

// NewBatchWriter returns a writer to w. Close it before the handler returns.
func NewBatchWriter(w http.ResponseWriter) *BatchWriter {
	return &BatchWriter{
		busy: make(chan struct{}, 1),
		buf:  bufio.NewWriterSize(w, 32<<10),
		send: http.NewResponseController(w).Flush,
	}
}

// Write implements io.Writer.
func (b *BatchWriter) Write(p []byte) (int, error) {
	b.busy <- struct{}{}
	defer func() { <-b.busy }()
	if b.timer == nil {
		b.timer = time.AfterFunc(batchDelay, func() { b.flush(false) })
	}
	return b.buf.Write(p)
}

// Close sends the rest. No timer touches the connection afterwards.
func (b *BatchWriter) Close() { b.flush(true) }

func (b *BatchWriter) flush(last bool) {
	b.busy <- struct{}{}
	defer func() { <-b.busy }()
	if b.closed {
		return
	}
	if b.timer != nil {
		b.timer.Stop()
	}
	b.timer, b.closed = nil, last
	if b.buf.Flush() == nil {
		_ = b.send()
	}
}
