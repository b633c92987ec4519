//go:build linux && !client

package dockercli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// merge unpacks the archive that "service cp" gets from a replica: the entry named from becomes dir/to. It returns the
// size of the files. The container is not trusted, so entries that lead outside the destination are refused.
func merge(ctx context.Context, dir string, archive io.Reader, from, to string, progress func(int64)) (int64, error) {
	stats, err := treecopy.Merge(ctx, dir, archive, treecopy.MergeOptions{
		From: from, To: to, Progress: func(s treecopy.Stats) { progress(s.Bytes) },
	})
	if outside, ok := errors.AsType[*treecopy.OutsideError](err); ok {
		err = fmt.Errorf("the replica sent %q, which points through a link or outside the destination; unless its "+
			"files changed meanwhile, do not trust it", outside.Entry)
	}
	return stats.Bytes, err
}

// mayBeCopied reports whether an earlier "service cp" may have created a symlink. A symlink that is the destination
// itself always counts.
func mayBeCopied(link fs.FileInfo, isDestination bool) bool {
	return isDestination || treecopy.IsUnpacked(link.ModTime())
}
