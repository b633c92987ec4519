package replicastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

const (
	// maxPasses limits how often the files that a running task has changed meanwhile are copied again.
	maxPasses = 8
	// reserve is the space that a copy leaves to other services, unless the copy is smaller than that.
	reserve = 64 << 20
)

// copyTree copies a directory that may be in use. A failed copy is removed.
func (v *replicaVolume) copyTree(ctx context.Context, from, to string) (err error) {
	size, sizeErr := treecopy.Measure(ctx, from)
	free, err := treecopy.Free(v.home)
	if err := cmp.Or(sizeErr, err); err != nil {
		return err
	}
	if needed := size.Disk + min(size.Disk, reserve); needed > free {
		return &shortage{needed: needed, free: free}
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	source, target := treecopy.NewSource(from, v.home), treecopy.NewTarget(to, v.home)
	defer func() {
		if err = errors.Join(err, source.Close(), target.Close()); err != nil {
			err = errors.Join(err, os.RemoveAll(to))
		}
	}()
	if err := treecopy.Begin(ctx, source, target); err != nil {
		return err
	}
	busy := ""
	for pass := range maxPasses {
		if _, err := treecopy.Pass(ctx, source, target, nil); err != nil || pass > 0 && busy == "" {
			return err
		}
		if busy, err = capture(ctx, source, from); err != nil {
			return err
		}
	}
	return fmt.Errorf("the running replica keeps writing %s, so a copy could be corrupt", cmp.Or(busy, "files"))
}

// capture reads the changes for the next pass, and names a binary file that has changed meanwhile. A text file, such as
// a log, is valid without its last lines.
func capture(ctx context.Context, source *treecopy.Source, dir string) (busy string, err error) {
	before := make(map[string]stamp)
	if err := walk(ctx, dir, func(f file) error { before[f.path] = f.stamp(); return nil }); err != nil {
		return "", err
	}
	if _, err := source.Capture(ctx, nil); err != nil {
		return "", err
	}
	err = walk(ctx, dir, func(f file) error {
		if before[f.path] != f.stamp() && !filekind.IsText(f.head()) {
			busy = f.path
		}
		return nil
	})
	return busy, err
}
