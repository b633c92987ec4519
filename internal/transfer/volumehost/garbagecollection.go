package volumehost

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file cleans up after interrupted transfers. A [place] is the directory in which the node stages one volume's
// copies, and an [end] is the cached source or target of a transfer.

const (
	// cleanupInterval is the period of garbage collection while something is left that may expire. Idle ends are kept
	// as long.
	cleanupInterval = 10 * time.Minute
	// engineRetry is the period while the engine is gone.
	engineRetry = 5 * time.Second
	// unfinishedLife is how long the files of an interrupted transfer wait for it to go on.
	unfinishedLife = 24 * time.Hour
)

// Run resumes containers that an earlier daemon left paused. It then registers host data, stores the history of the
// volumes, and collects garbage, until ctx ends.
func (h *Host) Run(ctx context.Context) error {
	defer h.ends.forget(func(endKey, *end) bool { return true })
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { h.registerForever(ctx) })
	loops.Go(func() { h.storeHistoryForever(ctx) })
	h.pauser.resumeLeftover(ctx)
	for {
		var again <-chan time.Time
		switch left, err := h.collectGarbage(ctx); {
		case errors.Is(err, engineclient.ErrUnavailable):
			again = time.After(engineRetry)
		case err != nil && ctx.Err() == nil:
			h.log.Warn("cannot tidy copies of volumes", "err", err, "todo", "if this repeats, check the disk")
			fallthrough
		case left:
			again = time.After(cleanupInterval)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-h.needsCleanup:
		case <-again:
		}
	}
}

// names returns the volumes that have a place.
func (d disk) names() (names []string, err error) {
	entries, err := os.ReadDir(d.home)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() && volumeName.MatchString(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// collectGarbage cleans up all places that are not in use. left says that something may expire later.
func (h *Host) collectGarbage(ctx context.Context) (left bool, err error) {
	left = h.ends.forget(func(_ endKey, e *end) bool { return time.Since(e.idle) >= cleanupInterval }) > 0
	d, err := findDisk(ctx, h.engine)
	if err != nil {
		return left, err
	}
	names, err := d.names()
	for _, name := range names {
		req := volumecopy.Request{Activation: volumecopy.Activation{Volume: name}}
		_, release, busy := h.claims.take(ctx, req, true)
		if busy != nil {
			left = true
			continue
		}
		err = errors.Join(err, d.place(name).remove(unclaimedFile), h.cleanUpPlace(ctx, d, d.place(name)))
		left = left || d.place(name).has(incoming.file())
		release()
	}
	return left, err
}

func (h *Host) cleanUpPlace(ctx context.Context, d disk, p place) error {
	if err := h.settle(ctx, p); err != nil {
		return err
	}
	var errs []error
	// A complete copy never expires: the cluster may have decided for it, and wait for this node.
	r, _ := p.record(incoming)
	if st, err := os.Stat(p.path(incoming.file())); errors.Is(err, fs.ErrNotExist) || r.Import ||
		err == nil && !r.Whole && time.Since(st.ModTime()) > unfinishedLife {
		errs = append(errs, p.clear(incoming))
	}
	if p.has(standby.file()) {
		errs = append(errs, h.recoverStandby(ctx, d, p))
	} else {
		errs = append(errs, p.clear(standby))
	}
	entries, _ := os.ReadDir(string(p))
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), exportPrefix) || strings.HasSuffix(e.Name(), ".new") {
			errs = append(errs, os.RemoveAll(p.path(e.Name())))
		}
	}
	_ = os.Remove(string(p)) // if it is empty
	return errors.Join(errs...)
}

// discard ends a transfer for good.
func (c *conversation) discard() (activated bool, err error) {
	c.claims.fence(c.req.Volume, c.req.ID)
	err = c.withExclusiveLock(func() error {
		if r, _ := c.place.record(incoming); r.ID == c.req.ID {
			return c.place.clear(incoming)
		}
		return nil
	})
	if r, _ := c.place.record(incoming); volumecopy.CodeOf(err) == volumecopy.Busy && r.ID != c.req.ID {
		err = nil // another conversation has the volume, and nothing of this transfer is left
	}
	return c.place.activated(c.req.ID), err
}
