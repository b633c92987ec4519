package disk

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// DeleteOld deletes the snapshots that are older than the one at index, except the latest keep of them. Then it deletes
// the segments of the log that none of the remaining snapshots needs.
func (d *Dir) DeleteOld(index, keep uint64) error {
	oldest, err := d.deleteSnapshots(index, keep)
	if err != nil {
		return fmt.Errorf("delete old snapshots: %w", err)
	}
	if err := d.deleteSegments(oldest); err != nil {
		return fmt.Errorf("delete old segments of the write-ahead log: %w", err)
	}
	return nil
}

// deleteSnapshots returns the index of the oldest snapshot that is left.
func (d *Dir) deleteSnapshots(newest, keep uint64) (oldest uint64, err error) {
	names, err := fileutil.ReadDir(snapDir(d.path))
	if err != nil {
		return 0, err
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(b, a) }) // the latest first
	oldest = newest
	for _, name := range names {
		_, index, ok := parseSnapshotName(name)
		if !ok || index >= newest {
			continue
		}
		if keep > 0 {
			keep--
			oldest = index
			continue
		}
		if err := os.Remove(filepath.Join(snapDir(d.path), name)); err != nil {
			return 0, err
		}
	}
	return oldest, nil
}

// deleteSegments deletes the segments whose entries are all before index.
func (d *Dir) deleteSegments(index uint64) error {
	if err := d.wal.ReleaseLockTo(index); err != nil {
		return err
	}
	names, err := fileutil.ReadDir(walDir(d.path), fileutil.WithExt(".wal"))
	if err != nil {
		return err
	}
	// The name of a segment has its first index. Reading begins with the last segment whose first index is not behind
	// the snapshot.
	first := 0
	for i, name := range names {
		var seq, begin uint64
		if _, err := fmt.Sscanf(name, "%016x-%016x.wal", &seq, &begin); err == nil && begin <= index {
			first = i
		}
	}
	for _, name := range names[:first] {
		if err := os.Remove(filepath.Join(walDir(d.path), name)); err != nil {
			return err
		}
	}
	return nil
}

// deleteRepairCopies deletes the copies that wal.Repair has made of segments. Once the log has opened, they have
// nothing more than the torn write. A copy that stays only takes space, so the next start tries again.
func (d *Dir) deleteRepairCopies() {
	names, _ := fileutil.ReadDir(walDir(d.path), fileutil.WithExt(".broken"))
	for _, name := range names {
		_ = os.Remove(filepath.Join(walDir(d.path), name))
	}
}

// removeUnfinished deletes the temporary files of interrupted snapshots.
func removeUnfinished(dir string) error {
	names, err := fileutil.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("list snapshots: %w; put that directory back, or create it empty: "+
			"the next attempt then tells whether any data is lost", err)
	}
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".tmp") {
			if err := os.Remove(filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("remove unfinished snapshot: %w", err)
			}
		}
	}
	return nil
}
