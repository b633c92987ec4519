package volumecopy

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// Protocol is the value of the Upgrade header that turns a request into a [Link].
const Protocol = "miniswarm-volume"

// A frame is its kind, the length of its content in four bytes, and the content.
const (
	frameData    = 'd'
	frameEnd     = 'e' // of the data
	frameMessage = 'm' // JSON
	frameAck     = 'a' // one data frame was read

	headerSize = 5
	maxFrame   = 128 << 10
	// maxQueued frames may wait for their reader. The window of the peer keeps their data below maxWindow.
	maxQueued = 256
)

var errOutOfOrder = errors.New("the other side does not follow the protocol for volumes; check that all machines " +
	"run the same version of miniswarm")

// buffers are reused, because a new one for each frame slows a link on loopback from about 1,150 to 700 MB/s.
var buffers = sync.Pool{New: func() any { return new([maxFrame]byte) }}

type frame struct {
	kind    byte
	content []byte
	buffer  *[maxFrame]byte
}

// Link carries messages and data in both directions of a connection. It sends data no faster than the other side reads
// it, and keeps the queues of the network short. One goroutine may read while others send.
type Link struct {
	conn   io.ReadWriteCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	frames chan frame // closed when the connection has ended
	acked  chan struct{}

	writing sync.Mutex
	out     []byte // guarded by writing

	mu     sync.Mutex
	window window // guarded by mu
}

// NewLink takes over a connection until ctx ends or Close is called. in reads from conn, perhaps through a buffer.
func NewLink(ctx context.Context, conn io.ReadWriteCloser, in io.Reader) *Link {
	l := &Link{conn: conn, frames: make(chan frame, maxQueued), acked: pacing.NewSignal()}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	go func() {
		defer close(l.frames)
		l.cancel(fmt.Errorf("the connection was lost: %w", l.readFrames(bufio.NewReader(in))))
	}()
	return l
}

// Accept handles a request for an upgrade to [Protocol].
func Accept(w http.ResponseWriter, r *http.Request) (*Link, error) {
	conn, err := upgrade.Hijack(w)
	if err != nil {
		return nil, fmt.Errorf("cannot take over the connection: %w", err)
	}
	_ = conn.Confirm(Protocol) // if this fails, so does the first use of the link
	// The server's own reader ends the request's context at the end of the connection, without a cause.
	early := io.LimitReader(conn.Reader, int64(conn.Reader.Buffered()))
	return NewLink(r.Context(), conn.Conn, io.MultiReader(early, conn.Conn)), nil
}

// Context ends with the link.
func (l *Link) Context() context.Context { return l.ctx }

// Abort ends the link from any goroutine. Close must still be called.
func (l *Link) Abort(cause error) { l.cancel(cause) }

// Close ends the link. No call that reads may follow.
func (l *Link) Close() {
	l.cancel(errors.New("the connection was closed"))
	for range l.frames {
	}
}

// Finish lets the other side read the last message and close the link. A connection that is closed with unread data is
// reset, and the message may be lost.
func (l *Link) Finish() {
	defer time.AfterFunc(10*time.Second, func() { l.cancel(nil) }).Stop()
	for range l.frames {
	}
}

func (l *Link) readFrames(in io.Reader) error {
	var header [headerSize]byte
	for {
		if _, err := io.ReadFull(in, header[:]); err != nil {
			return unexpected(err)
		}
		f, size := frame{kind: header[0]}, binary.BigEndian.Uint32(header[1:])
		switch {
		case size > maxFrame:
			return errOutOfOrder
		case f.kind == frameData:
			f.buffer = buffers.Get().(*[maxFrame]byte)
			f.content = f.buffer[:size]
		default:
			f.content = make([]byte, size)
		}
		if _, err := io.ReadFull(in, f.content); err != nil {
			return unexpected(err)
		}
		if f.kind == frameAck {
			l.mu.Lock()
			l.window.acknowledge(time.Now())
			l.mu.Unlock()
			pacing.Send(l.acked)
			continue
		}
		select {
		case l.frames <- f:
		case <-l.ctx.Done():
			return context.Cause(l.ctx)
		}
	}
}

// unexpected keeps the end of a connection from being taken for the end of the data.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the other side has closed it")
	}
	return err
}

func (l *Link) send(kind byte, content []byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.out = append(binary.BigEndian.AppendUint32(append(l.out[:0], kind), uint32(len(content))), content...)
	if _, err := l.conn.Write(l.out); err != nil {
		if l.ctx.Err() != nil {
			return context.Cause(l.ctx)
		}
		return fmt.Errorf("the connection was lost: %w", err)
	}
	return nil
}

// Send sends a message.
func (l *Link) Send(message any) error {
	content, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if len(content) > maxFrame {
		return Refuse(Failed, "a message about the volume has more than %d bytes; check the size of its labels",
			maxFrame)
	}
	return l.send(frameMessage, content)
}

// Write sends data. One goroutine at a time may call it.
func (l *Link) Write(p []byte) (written int, err error) {
	for written < len(p) {
		l.mu.Lock()
		n := min(l.window.nextFrameSize(), len(p)-written)
		if n > 0 {
			l.window.send(n, time.Now())
		}
		l.mu.Unlock()
		if n == 0 {
			select {
			case <-l.acked:
				continue
			case <-l.ctx.Done():
				return written, context.Cause(l.ctx)
			}
		}
		if err := l.send(frameData, p[written:written+n]); err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// EndData makes the other side's [Link.Data] return io.EOF.
func (l *Link) EndData() error { return l.send(frameEnd, nil) }

func (l *Link) next() (frame, error) {
	f, ok := <-l.frames
	if !ok {
		return f, context.Cause(l.ctx)
	}
	return f, nil
}

// release acknowledges a data frame. If that fails, the frames that have arrived can still be read.
func (l *Link) release(f frame) {
	buffers.Put(f.buffer)
	_ = l.send(frameAck, nil)
}

// Receive decodes the next message. Data before it goes to data, which may be nil if none is expected.
func (l *Link) Receive(message any, data io.Writer) error {
	for {
		f, err := l.next()
		switch {
		case err != nil:
			return err
		case f.kind == frameMessage:
			return json.Unmarshal(f.content, message)
		case f.kind != frameData || data == nil:
			return errOutOfOrder
		}
		if _, err := data.Write(f.content); err != nil {
			return err
		}
		l.release(f)
	}
}

// Data returns a reader of the data up to the other side's [Link.EndData]. It must be read to its end.
func (l *Link) Data() io.Reader { return &dataReader{link: l} }

type dataReader struct {
	link    *Link
	current frame
	err     error
}

func (r *dataReader) Read(p []byte) (int, error) {
	if r.err == nil && len(r.current.content) == 0 {
		switch r.current, r.err = r.link.next(); {
		case r.err != nil:
		case r.current.kind == frameEnd:
			r.err = io.EOF
		case r.current.kind != frameData:
			r.err = errOutOfOrder
		}
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.current.content)
	if r.current.content = r.current.content[n:]; len(r.current.content) == 0 {
		r.link.release(r.current)
	}
	return n, nil
}
