package replicastore

import (
	"context"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// This file finds out whether a volume was written to.

// The values of replicaVolume.state.
const (
	unknown int32 = iota
	unwritten
	written
)

// rewritePause lets a program finish that rewrites a file with the same bytes.
const rewritePause = 30 * time.Millisecond

// check updates the volume's state, and reveals it if it was written to. It fails only for temporary reasons.
func (v *replicaVolume) check(ctx context.Context) error {
	if v.state.Load() == written {
		return nil
	}
	r, err := readRecord(v.home)
	dir := r.current(v.home)
	seeds, isWritten := projectmounts.SeedsOf(dir)
	if err == nil && !isWritten && exists(dir) {
		isWritten, err = v.differsFromSeeds(ctx, dir, seeds, r.Target)
	}
	if isTemporary(err) {
		return err
	}
	state := unwritten
	if isWritten || err != nil { // what cannot be read may be data
		state, v.comparison = written, comparison{}
		if !r.Scratch {
			v.reveal()
		}
	}
	if v.state.Swap(state) != state {
		v.store.cfg.Changed()
	}
	return nil
}

func (v *replicaVolume) reveal() {
	if os.Remove(v.path(hiddenFile)) == nil {
		v.store.cfg.Revealed(v.name)
	}
}

func (v *replicaVolume) differsFromSeeds(ctx context.Context, dir string, seeds []string, target string) (bool, error) {
	c := &v.comparison
	if !slices.Equal(c.seeds, seeds) {
		listings, err := v.listings(ctx, seeds, target)
		if err != nil {
			return false, err
		}
		*c = comparison{seeds: seeds, verified: make(map[string]stamp)}
		if len(listings) > 0 {
			c.listing = listings[0] // only a written volume has several
		}
	}
	differs, err := c.differs(ctx, dir)
	if differs && retry.Sleep(ctx, rewritePause) {
		differs, err = c.differs(ctx, dir)
	}
	if differs && c.listing != nil {
		_ = projectmounts.SetSeeds(dir, seeds, true) // without the mark, the next daemon compares again
	}
	return differs, err
}

// comparison compares a directory with its seed again and again. It reads only the files that have changed.
type comparison struct {
	seeds    []string
	listing  api.Listing
	verified map[string]stamp
	// entries is the size of the tree.
	entries int
}

// distrustTimes makes the next comparison read every file, as it must before a deletion. A write through mmap can leave
// a file's times as they are.
func (c *comparison) distrustTimes() { clear(c.verified) }

func (c *comparison) differs(ctx context.Context, dir string) (differs bool, err error) {
	missing := len(c.listing) - 1 // the root is not visited
	c.entries = 0
	err = walk(ctx, dir, func(f file) error {
		c.entries++
		shipped, isShipped := c.listing[f.path]
		if isShipped {
			missing--
			differs = !c.hasContent(f, shipped.Content)
		} else {
			differs = f.isData()
		}
		if differs {
			return fs.SkipAll
		}
		return nil
	})
	return err == nil && (differs || missing > 0), err
}

func (c *comparison) hasContent(f file, content string) bool {
	if f.IsDir() {
		return content == api.ListedDirectory
	}
	now := f.stamp()
	if c.verified[f.path] == now {
		return true
	}
	isSettled := time.Since(time.Unix(0, now.time)) > time.Second // two writes in a row can get the same time
	isSame := projectmounts.HasContent(f.root, f.path, content)
	if isSame && isSettled {
		c.verified[f.path] = now
	}
	return isSame
}
