package treecopy

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
)

// Size is the size of a tree. A file with several names counts once, and holes do not count.
type Size struct {
	Entries int
	Bytes   int64 // the data of the files
	Disk    int64 // about the space that a copy needs
}

// Measure walks a tree without reading its files.
func Measure(ctx context.Context, dir string, links ...Link) (Size, error) {
	var size Size
	w := walker{meter: &meter{ctx: ctx}, links: links, visit: func(n *node, firstName string) error {
		if size.Entries++; firstName == "" {
			size.Bytes += n.dataBytes()
			size.Disk += (n.dataBytes() + pageSize - 1) / pageSize * pageSize
			if n.kind() != unix.S_IFREG {
				size.Disk += n.stat.Blocks * 512
			}
		}
		return nil
	}}
	err := w.walk(dir)
	return size, err
}

// Free returns the free bytes of a directory's file system, without those that are reserved for root.
func Free(dir string) (int64, error) {
	space, err := diskspace.Of(dir)
	if err != nil {
		return 0, fmt.Errorf("ask for the free space of %s: %w", dir, err)
	}
	return int64(space.Free), nil
}
