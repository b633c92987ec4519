package imagestore

import (
	"context"
	"io"
	"os"
	"sync"
)

// arrivals are the uploads in progress, by digest. Other managers read them along, so that a large layer is on a
// majority almost as soon as it is here.
type arrivals struct{ byDigest sync.Map }

type arrival struct {
	path string

	mu      sync.Mutex
	size    int64         // guarded by mu
	ended   bool          // guarded by mu
	changed chan struct{} // guarded by mu; closed and replaced at each change
}

// fill is [partial.fill] for an upload. It calls began when the blob can be followed.
func (as *arrivals) fill(p *partial, content io.Reader, began func()) error {
	a := &arrival{path: p.file.Name(), changed: make(chan struct{})}
	as.byDigest.Store(p.blob.Digest, a)
	defer as.byDigest.CompareAndDelete(p.blob.Digest, a)
	defer a.change(func() { a.ended = true })
	began()
	return p.fill(content, func(size int64) { a.change(func() { a.size = size }) })
}

func (a *arrival) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	close(a.changed)
	a.changed = make(chan struct{})
}

// follow copies an upload to w until the upload ends, with or without success. It reports false if there is none.
func (as *arrivals) follow(ctx context.Context, digest string, w io.Writer) bool {
	found, ok := as.byDigest.Load(digest)
	if !ok {
		return false
	}
	a := found.(*arrival)
	f, err := os.Open(a.path)
	if err != nil { // it has just ended
		return false
	}
	defer f.Close()
	buf := make([]byte, bufferSize)
	for sent := int64(0); ; {
		a.mu.Lock()
		size, ended, changed := a.size, a.ended, a.changed
		a.mu.Unlock()
		if _, err := io.CopyBuffer(w, io.LimitReader(f, size-sent), buf); err != nil || ended {
			return true // the reader checks the digest
		}
		sent = size
		select {
		case <-changed:
		case <-ctx.Done():
			return true
		}
	}
}
