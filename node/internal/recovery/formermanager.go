package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// A manager that learns that the cluster was recovered without it steps down and becomes a worker. This file saves its
// Raft log, keys and images first, in case they have data that the recovered cluster lacks.

// FormerManagerDir has the files of a manager that has stepped down after a recovery elsewhere.
const FormerManagerDir = "manager.former"

// KeepManager saves all that this machine's manager needs to start again, because its log may be newer than the backup
// that was recovered. The manager must have ended. An earlier copy is set aside.
func KeepManager(stateDir string) error {
	dir := filepath.Join(stateDir, FormerManagerDir)
	if err := setAside(dir); err != nil {
		return fmt.Errorf("cannot set the earlier copy of this manager's data aside: %w", err)
	}
	err := errors.Join(os.Mkdir(dir, 0o700), statedir.SyncParent(dir))
	for _, name := range replacedNames {
		if err == nil {
			err = linkTree(stateDir, dir, name)
		}
	}
	if err == nil {
		err = linkImages(stateDir, dir)
	}
	if err != nil {
		return fmt.Errorf("cannot keep a copy of this manager's data: %w", errors.Join(err, os.RemoveAll(dir)))
	}
	return nil
}

// linkImages saves the stored images along with a copy of the log, because a backup of the state does not include them.
// Those on a disk of their own cannot be linked, and a copy might fill the log's disk.
func linkImages(stateDir, to string) error {
	if !statedir.Exists(filepath.Join(stateDir, statedir.ImagesDir)) {
		return nil
	}
	if err := linkTree(stateDir, to, statedir.ImagesDir); !errors.Is(err, syscall.EXDEV) {
		return err
	}
	return nil
}

// linkTree copies a file or directory with hard links, which need no disk space. That is safe, because the originals
// are only replaced or deleted afterwards.
func linkTree(from, to, name string) error {
	return fs.WalkDir(os.DirFS(from), name, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, path)
		if entry.IsDir() {
			err = os.Mkdir(target, 0o700)
		} else {
			err = os.Link(filepath.Join(from, path), target)
		}
		return errors.Join(err, statedir.SyncParent(target))
	})
}
