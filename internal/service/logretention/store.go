package logretention

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// prunePeriod is how often a node that has logs looks at their age and at its disk.
const prunePeriod = time.Minute

// Store has the logs of a node's removed containers, and deletes them by the age and size limits that the leader sends.
// Each file has one service's logs of one class: no crash, first crash or repeated crash (retention.go). It is safe for
// concurrent use.
type Store struct {
	dir     string // exists only while it has files
	space   func(dir string) (diskspace.Space, error)
	limits  atomic.Pointer[protocol.LogKeeping] // nil until a leader has sent them
	changed pacing.Signal

	mu      sync.Mutex // is held while files are changed, and guards the fields below
	clock   wallclock.Watch
	loops   loops
	filling map[fileKey]*openFile
}

// New returns the store in dir, whose parent must exist. It saves and removes nothing before [Store.SetLimits].
func New(dir string) *Store {
	return &Store{
		dir: dir, space: diskspace.Of, changed: pacing.NewSignal(), loops: loops{}, filling: map[fileKey]*openFile{},
	}
}

// SetLimits does not wait for the disk. Run removes what exceeds the limits.
func (s *Store) SetLimits(limits protocol.LogKeeping) {
	s.limits.Store(&limits)
	s.changed.Send()
}

// Limits returns the present limits. Before SetLimits they keep nothing.
func (s *Store) Limits() protocol.LogKeeping {
	if limits := s.limits.Load(); limits != nil {
		return *limits
	}
	return protocol.LogKeeping{}
}

// Services returns the ids of the services that have logs here, some more than once.
func (s *Store) Services() (ids []string, err error) {
	files, err := s.files()
	for _, f := range files {
		ids = append(ids, f.service)
	}
	return ids, err
}

// Run removes logs when they exceed the limits, until ctx ends. It calls failed with errors, and tries again.
func (s *Store) Run(ctx context.Context, failed func(error)) error {
	var due <-chan time.Time // nil while there are no files
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.changed:
		case <-due:
		}
		s.mu.Lock()
		left, err := s.pruneLocked()
		s.mu.Unlock()
		if err != nil {
			failed(err)
		}
		if due = nil; left > 0 || err != nil {
			due = time.After(prunePeriod)
		}
	}
}

// RemoveAll removes all logs. Nothing else may use the store.
func (s *Store) RemoveAll() error { return os.RemoveAll(s.dir) }

// pruneLocked removes the files that exceed the limits, and returns the number of files that are left.
func (s *Store) pruneLocked() (left int, err error) {
	limits, now := s.Limits(), time.Now()
	if !s.clock.Observe(now).AllowsExpiry(limits.Age) {
		limits.Age = math.MaxInt64
	}
	maps.DeleteFunc(s.loops, func(key loopKey, _ loop) bool { return !limits.Keeps(key.service) })
	files, err := s.files()
	if len(files) == 0 {
		return 0, err
	}
	if limits.Size, err = s.allowedSize(limits.Size, files); err != nil {
		return len(files), err
	}
	gone := surplus(files, limits, now)
	for _, f := range gone {
		if key := (fileKey{f.service, f.class}); s.filling[key] != nil && filepath.Base(s.filling[key].path) == f.name {
			delete(s.filling, key)
		}
		err = errors.Join(err, os.Remove(filepath.Join(s.dir, f.name)))
	}
	if len(gone) == len(files) {
		_ = os.Remove(s.dir) // fails if somebody has put other files there
	}
	return len(files) - len(gone), err
}

func (s *Store) allowedSize(size int64, files []file) (int64, error) {
	disk, err := s.space(filepath.Dir(s.dir))
	return allowedSize(size, files, disk), err
}

// files lists the files, whose names are SERVICE.CLASS.RANDOM.
func (s *Store) files() (files []file, err error) {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		parts := strings.Split(e.Name(), ".")
		if info, err := e.Info(); err == nil && len(parts) == 3 { // an error means that it was just removed
			files = append(files, file{
				name: e.Name(), service: parts[0], class: class(parts[1]),
				size: (info.Size()/blockSize + 1) * blockSize, newest: info.ModTime(),
			})
		}
	}
	return files, err
}
