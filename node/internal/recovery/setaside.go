package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// A recovery or a new cluster membership may replace files that hold the only copy of some data. This file keeps them
// in a subdirectory of the daemon's state directory, for manual recovery.

// AsideDir has numbered directories with files that were in the way, but may still be of use to a person. Leaving
// the cluster deletes it.
const AsideDir = "set-aside"

// newAsideDir creates the next directory in AsideDir.
func newAsideDir(stateDir string) (string, error) {
	parent := filepath.Join(stateDir, AsideDir)
	if err := errors.Join(os.MkdirAll(parent, 0o700), statedir.SyncParent(parent)); err != nil {
		return "", err
	}
	for i := 1; ; i++ {
		dir := filepath.Join(parent, strconv.Itoa(i))
		if err := os.Mkdir(dir, 0o700); !errors.Is(err, fs.ErrExist) {
			return dir, errors.Join(err, statedir.SyncParent(dir))
		}
	}
}

// setAside moves a file or directory of the state directory to AsideDir, if it exists.
func setAside(path string) error {
	if !statedir.Exists(path) {
		return nil
	}
	dir, err := newAsideDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	to := filepath.Join(dir, filepath.Base(path))
	if err := os.Rename(path, to); err != nil {
		return err
	}
	return errors.Join(statedir.SyncParent(to), statedir.SyncParent(path))
}

// KeepStrayLog saves the log of a manager that has lost its state.json, before a new membership deletes it. Such a
// machine looks as if it were part of no cluster. It returns the directory with the copy, "" if there is no log.
func KeepStrayLog(stateDir string) (dir string, err error) {
	if !raftstore.Exists(filepath.Join(stateDir, statedir.RaftDir)) {
		return "", nil
	}
	dir, err = newAsideDir(stateDir)
	for _, name := range append([]string{statedir.RaftDir + formerSuffix, FormerManagerDir}, replacedNames...) {
		if err == nil && statedir.Exists(filepath.Join(stateDir, name)) {
			err = linkTree(stateDir, dir, name)
		}
	}
	if err == nil {
		err = linkImages(stateDir, dir)
	}
	if err != nil {
		return "", fmt.Errorf("cannot keep the cluster data that is on this machine: %w", err)
	}
	return dir, nil
}

// StrayLogs returns the copies that [KeepStrayLog] has made.
func StrayLogs(stateDir string) (dirs []string) {
	entries, _ := os.ReadDir(filepath.Join(stateDir, AsideDir)) // it rarely exists
	for _, entry := range entries {
		if dir := filepath.Join(stateDir, AsideDir, entry.Name()); raftstore.Exists(filepath.Join(dir, statedir.RaftDir)) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
