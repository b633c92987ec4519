package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
)

// SegmentBytes is the size of a new segment of the log.
func SegmentBytes() uint64 { return uint64(wal.SegmentSizeBytes) }

// CheckSpace returns an error if the file system of dir has no space for another segment of the log. To find out, it
// creates and removes an empty segment.
func CheckSpace(dir string) error {
	f, err := os.CreateTemp(dir, "*.tmp")
	if err != nil {
		return fmt.Errorf("check disk space for the raft log: %w", err)
	}
	err = fileutil.Preallocate(f, wal.SegmentSizeBytes, true)
	if err := errors.Join(err, f.Close(), os.Remove(f.Name())); err != nil {
		return fmt.Errorf("check disk space for the raft log in %s: %w", dir, err)
	}
	return nil
}

// PreallocatedBytes returns the size of the segment that an open log has prepared for later. Closing the log frees it.
func PreallocatedBytes(path string) (n uint64) {
	names, _ := filepath.Glob(filepath.Join(walDir(path), "*.tmp")) // the pattern is well-formed
	for _, name := range names {
		if fi, err := os.Stat(name); err == nil {
			n += uint64(fi.Size())
		}
	}
	return n
}

// Sizes returns the number of bytes in the files of the log and of the snapshots.
func (d *Dir) Sizes() (log, snapshots int64) {
	return dirSize(walDir(d.path)), dirSize(snapDir(d.path))
}

// dirSize returns the size of the files in a directory, or 0 if the directory cannot be read.
func dirSize(dir string) (total int64) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			total += info.Size()
		}
	}
	return total
}
