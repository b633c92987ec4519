package imagestore

import (
	"cmp"
	"io"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// Staging holds the blobs of a backup until all of that backup is verified. It is inside the store's directory, which
// may be on a disk of its own. What a crash leaves of it is removed like any partial file.
type Staging struct{ store, staged disk }

// NewStaging returns an empty staging directory for the store in dir. It writes nothing yet.
func NewStaging(dir string) *Staging {
	s := &Staging{disk{dir, freeSpace}, disk{filepath.Join(dir, partialPrefix+"backup"), freeSpace}}
	s.Close()
	return s
}

// CheckFreeSpace refuses blobs that do not fit.
func (s *Staging) CheckFreeSpace(bytes int64) error { return s.store.checkFreeSpace(bytes) }

// Put stores a blob and checks its digest.
func (s *Staging) Put(b cluster.Blob, content io.Reader) error {
	if err := checkBlobs(b); err != nil {
		return err
	}
	if err := safefile.MkdirAll(s.store.dir, 0o700); err != nil {
		return err
	}
	return s.staged.store(b, content)
}

// Commit moves the blobs into the store, which must not be open.
func (s *Staging) Commit() error {
	files, err := s.staged.list()
	if len(files) == 0 {
		return err
	}
	for digest := range files {
		err = cmp.Or(err, os.Rename(s.staged.path(digest), s.store.path(digest)))
	}
	return cmp.Or(err, safefile.SyncDir(s.store.dir))
}

// Close deletes the blobs that were not committed.
func (s *Staging) Close() {
	_ = os.RemoveAll(s.staged.dir) // the rest costs only space, and the store's next start tries again
}
