package portforward

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// This file copies data in both directions between a TCP connection and the framed stream of a forwarded port.

const (
	headerSize = 2
	maxFrame   = 32 << 10
	// lastResponseTimeout is how long a program that has stopped reading may still send.
	lastResponseTimeout = time.Second
)

// relay copies between a TCP connection and a stream until both directions have ended, one has failed, or ctx ends. It
// closes both. The node closes the stream first, and the user's side waits for that (closeLast): to close a connection
// through ssh drops what ssh has not sent yet.
func relay(ctx context.Context, conn *net.TCPConn, s io.ReadWriteCloser, closeLast bool) {
	abort := func() { reset(conn); s.Close() }
	defer context.AfterFunc(ctx, abort)()
	out := &tolerantWriter{conn: conn}
	received, closed := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(closed)
		if receive(out, s) != nil {
			abort()
		}
		_ = conn.CloseWrite() // if the connection is broken, send finds out
		close(received)
		_, _ = s.Read(make([]byte, 1))
		_ = conn.SetReadDeadline(time.Now()) // nobody takes more data
	}()
	if send(s, conn) != nil || out.failed.Load() || writeFrame(s, make([]byte, headerSize)) != nil {
		abort()
	}
	if <-received; closeLast {
		<-closed
	}
	conn.Close()
	s.Close()
	<-closed
}

// send writes frames until r ends.
func send(w io.Writer, r io.Reader) error {
	frame := make([]byte, headerSize+maxFrame)
	for {
		n, err := r.Read(frame[headerSize:])
		if n > 0 {
			if err := writeFrame(w, frame[:headerSize+n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// writeFrame fills in the header of a frame and writes it.
func writeFrame(w io.Writer, frame []byte) error {
	binary.BigEndian.PutUint16(frame, uint16(len(frame)-headerSize))
	_, err := w.Write(frame)
	return err
}

// receive copies the data of frames. It returns nil only after the empty frame.
func receive(w io.Writer, r io.Reader) error {
	header, buf := make([]byte, headerSize), make([]byte, maxFrame)
	for {
		if _, err := io.ReadFull(r, header); err != nil {
			return err
		}
		size := int64(binary.BigEndian.Uint16(header))
		if size == 0 {
			return nil
		}
		if n, err := io.CopyBuffer(w, io.LimitReader(r, size), buf); err != nil {
			return err
		} else if n < size {
			return io.ErrUnexpectedEOF
		}
	}
}

// tolerantWriter drops what a program no longer reads. The program may have sent a response, which must still arrive.
type tolerantWriter struct {
	conn   *net.TCPConn
	failed atomic.Bool
}

func (w *tolerantWriter) Write(p []byte) (int, error) {
	if w.failed.Load() {
		return len(p), nil
	}
	if _, err := w.conn.Write(p); err != nil {
		w.failed.Store(true)
		_ = w.conn.SetReadDeadline(time.Now().Add(lastResponseTimeout))
	}
	return len(p), nil
}

func reset(conn *net.TCPConn) {
	_ = conn.SetLinger(0)
	conn.Close()
}
