package replicastore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file marks the volumes that may expire (see [replicadata.Expiring]). Only new data gets the mark, and it is lost
// for good. So whatever fails or is unknown, the data stays.

// ExpiresFile is the mark. It is in the volume's home, the directory above its files.
const ExpiresFile = "miniswarm-expires"

// MayExpire reports whether a volume has the mark.
func MayExpire(home string) bool { return isRegular(filepath.Join(home, ExpiresFile)) }

// IsExpiringVersion reports whether start-first or an edit has replaced a volume's data, and nothing has adopted it.
func IsExpiringVersion(v volume.Volume) bool {
	return replicadata.IsPrevious(v.Name) && MayExpire(filepath.Dir(v.Mountpoint))
}

// LetExpire marks a volume.
func LetExpire(home string) { _ = os.WriteFile(filepath.Join(home, ExpiresFile), nil, 0o600) }

// KeepForever removes the mark.
func KeepForever(home string) error {
	if !MayExpire(home) {
		return nil
	}
	return errors.Join(os.RemoveAll(filepath.Join(home, ExpiresFile)), safefile.SyncDir(home))
}

// TemporaryCopies returns the second directories that updates keep for a while in the engine's directory of volumes.
func TemporaryCopies(root string) (dirs []string) {
	for _, pattern := range []string{originalDir, temporaryPrefix + "*"} {
		found, _ := fs.Glob(os.DirFS(root), "*/"+pattern) // the pattern is valid
		for _, dir := range found {
			dirs = append(dirs, filepath.Join(root, dir))
		}
	}
	return dirs
}

// keepSingleReplicas removes the mark from the volumes of replicas that have become their service's only one.
func (s *Store) keepSingleReplicas() (err error) {
	for _, v := range s.allVolumes() {
		if !MayExpire(v.home) {
			continue
		}
		r, _ := readRecord(v.home) // no task starts without it
		hasItAlone := func(t Task) bool { return t.Alone && replicadata.Name(t.Task, r.Target) == v.name }
		if slices.ContainsFunc(s.tasksOf(v.replica), hasItAlone) {
			err = errors.Join(err, KeepForever(v.home))
		}
	}
	return err
}
