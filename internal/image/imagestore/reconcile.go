package imagestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// This file makes a manager's blob files match the image records in Raft: it deletes damaged and unreferenced blobs,
// and fetches missing ones. A lease protects the blobs of an unfinished push (leases.go). Run also asks the other
// managers to fetch (hold) each uploaded blob early, before the push is committed.

const (
	// reconcileInterval is how often a manager checks its blobs if no inventory request from a leader triggers that.
	reconcileInterval = time.Minute
	// verifyAfter is how long a blob that nobody reads may be damaged without notice.
	verifyAfter = 7 * 24 * time.Hour
)

// Run keeps this manager's disk in line with the records until ctx ends.
func (s *Store) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { s.reconcileLoop(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case req := <-s.early:
			for _, m := range s.peers.others() {
				work.Go(func() { _ = s.peers.hold(ctx, m, req) }) // the commit asks again, and reports the error
			}
		}
	}
}

func (s *Store) reconcileLoop(ctx context.Context) {
	var failing pacing.Failure
	for {
		var again <-chan time.Time
		if files, err := s.disk.list(); err != nil || len(files) > 0 || s.cfg.State.Snapshot().Len(cluster.KindImage) > 0 {
			again = time.After(reconcileInterval)
			if err == nil {
				err = s.reconcile(ctx, files)
			}
			if err == nil || ctx.Err() != nil {
				failing.Recovered(time.Now())
			} else if log, _ := failing.Failed(time.Now(), ""); log {
				s.cfg.Logger.Warn("cannot keep all images", "err", err, "todo", "if this persists, run 'miniswarm doctor'")
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.reconcileNow:
		case <-again:
		}
	}
}

// reconcile deletes damaged and unreferenced blobs, which frees disk space, and then fetches the missing ones.
func (s *Store) reconcile(ctx context.Context, files map[string]fs.FileInfo) error {
	errs := s.verify(ctx, files)
	// Only a state with every acknowledged record can tell that a blob is unreferenced.
	snap, err := s.read(ctx)
	if err != nil {
		return errors.Join(errs...) // others report that there is no leader
	}
	s.leases.releaseFinished(snap)
	wanted := storedimages.Blobs(snap)
	for digest := range files {
		if _, ok := wanted[digest]; !ok {
			remove := func() error { return ignoreMissing(os.Remove(s.disk.path(digest))) }
			errs = append(errs, s.leases.unlessLeased(digest, remove))
		}
	}
	return errors.Join(append(errs, s.repair(ctx, snap))...)
}

// verify checks the blobs that readers have reported, and one whose last check is long ago.
func (s *Store) verify(ctx context.Context, files map[string]fs.FileInfo) (errs []error) {
	for digest, info := range files {
		if time.Since(info.ModTime()) > verifyAfter {
			s.suspects.Store(digest, nil)
			break
		}
	}
	for key := range s.suspects.Range {
		s.suspects.Delete(key)
		damaged, err := s.disk.verify(ctx, key.(string))
		if errs = append(errs, err); damaged {
			s.cfg.Logger.Warn("image file was damaged", "digest", key,
				"todo", "this manager fetches it from another; look for disk errors with 'dmesg'")
		}
	}
	return errs
}

// repair fetches the missing blobs, and returns the first error. It gives up an image at its first failure.
func (s *Store) repair(ctx context.Context, snap *cluster.Snapshot) (first error) {
	for img := range snap.Images() {
		for _, b := range img.Blobs {
			if err := s.fetcher.ensure(ctx, b, img.Holders...); err != nil {
				if first == nil {
					first = fmt.Errorf("image %s: %w", storedimages.Title(img), err)
				}
				break
			}
		}
	}
	return first
}
