package upstream

import (
	"io"
	"sync"
)

// This file copies bodies between connections through pooled buffers.

const (
	smallSize = 4 << 10
	largeSize = 64 << 10
)

// pool has buffers of one size.
type pool struct {
	size    int
	buffers sync.Pool
}

var small, large = &pool{size: smallSize}, &pool{size: largeSize}

// poolFor returns the pool whose buffers hold n bytes, which is at most largeSize.
func poolFor(n int) *pool {
	if n <= smallSize {
		return small
	}
	return large
}

func (p *pool) get() *[]byte {
	if buf, ok := p.buffers.Get().(*[]byte); ok {
		return buf
	}
	return new(make([]byte, p.size))
}

func (p *pool) put(buf *[]byte) { p.buffers.Put(buf) }

// pump calls write with each part of from as it arrives. The last part may be empty. Unless the caller knows that
// there is much, it uses a large buffer only while reads fill a small one: most streams wait most of the time.
func pump(from io.Reader, much bool, write func(p []byte, last bool) error) (readErr, writeErr error) {
	for n := 0; ; {
		buffers := small
		if much || n >= smallSize {
			buffers = large
		}
		buf := buffers.get()
		n, readErr = from.Read(*buf)
		if n > 0 || readErr == io.EOF {
			writeErr = write((*buf)[:n], readErr == io.EOF)
		}
		buffers.put(buf)
		if readErr == io.EOF {
			return nil, writeErr
		}
		if readErr != nil || writeErr != nil {
			return readErr, writeErr
		}
	}
}
