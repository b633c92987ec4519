package imagestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
)

// fetcher gets blobs from other managers.
type fetcher struct {
	disk  *disk
	peers peers

	mu      sync.Mutex
	running map[string]chan struct{} // guarded by mu; by digest; closed at the end
}

// ensure fetches a blob unless the disk has it. It asks the managers with the given node ids first.
func (f *fetcher) ensure(ctx context.Context, b cluster.Blob, first ...string) error {
	for !f.disk.has(b) {
		f.mu.Lock()
		ended, busy := f.running[b.Digest]
		if !busy {
			ended = make(chan struct{})
			f.running[b.Digest] = ended
		}
		f.mu.Unlock()
		if !busy {
			defer f.end(b.Digest)
			return f.fetch(ctx, b, first)
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (f *fetcher) end(digest string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.running[digest])
	delete(f.running, digest)
}

func (f *fetcher) fetch(ctx context.Context, b cluster.Blob, first []string) error {
	if err := f.disk.checkFreeSpace(b.Size); err != nil {
		return err
	}
	return f.fromAny(ctx, b, first, func(content io.Reader) error { return f.disk.store(b, content) })
}

// fromAny passes a blob of the other managers to take, as [blobfetch.Fetcher.Read] does.
func (f *fetcher) fromAny(ctx context.Context, b cluster.Blob, first []string, take func(io.Reader) error) error {
	var others []blobfetch.Manager
	for _, m := range f.peers.others(first...) {
		others = append(others, f.peers.port(m))
	}
	// Read goes on to the end to tell damage. If this manager's disk has failed, the rest is of no use.
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var failure error
	err := blobfetch.From(others).Read(reading, b.Digest, func(r io.Reader) error {
		err := take(r)
		if err != nil && !errors.Is(err, errWrongBytes) && !errors.Is(err, blobfetch.ErrDamaged) {
			failure = err
			stop()
		}
		return err
	})
	switch err = cmp.Or(failure, err); {
	case err == nil || ctx.Err() != nil || apierror.NoRoomForImage.Caused(err):
		return err
	case len(others) == 0 || errors.Is(err, blobfetch.ErrMissing):
		return apierror.Conflict("no manager has blob %s; push the image again", b.Digest)
	default:
		return apierror.Unavailable("cannot get blob %s: %v", b.Digest, err)
	}
}

// read returns a small blob without storing it, so that a leader with a full disk can commit.
func (f *fetcher) read(ctx context.Context, b cluster.Blob) (content []byte, err error) {
	take := func(r io.Reader) error {
		if content, err = io.ReadAll(io.LimitReader(r, b.Size+1)); err != nil {
			return err
		}
		if sum := sha256.Sum256(content); digestOf(sum[:]) != b.Digest || int64(len(content)) != b.Size {
			return errWrongBytes
		}
		return nil
	}
	if own, err := os.Open(f.disk.path(b.Digest)); err == nil {
		defer own.Close()
		if take(own) == nil {
			return content, nil
		}
		if _, err := f.disk.verify(ctx, b.Digest); err != nil {
			return nil, err
		}
	}
	err = f.fromAny(ctx, b, nil, take)
	return content, err
}
