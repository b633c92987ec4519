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

// AsideDir has numbered directories with files that were in the way, but may still be of use to a person. See
// [ClearAside].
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

// ClearAside deletes what the recoveries of a membership have set aside, when the node leaves. It returns the copies of
// [KeepStrayLog], which stay: a person who has run init by mistake leaves that cluster to get the earlier one back.
func ClearAside(stateDir string) (kept []string, err error) {
	parent := filepath.Join(stateDir, AsideDir)
	entries, err := os.ReadDir(parent)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if dir := filepath.Join(parent, entry.Name()); raftstore.Exists(filepath.Join(dir, statedir.RaftDir)) {
			kept = append(kept, dir)
		} else {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	if err == nil && len(kept) == 0 {
		err = os.Remove(parent)
	}
	return kept, err
}
