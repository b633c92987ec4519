// Package safefile replaces a file in one step, through the temporary file PATH.new. A reader finds the old content or
// the new one. Only one writer at a time may replace a path. Errors name the operation and the file.
package safefile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
)

// Write replaces a file, and syncs the content first. After a power failure the file is whole, but may be the old one
// unless [SyncDir] has followed.
func Write(path string, content []byte, perm fs.FileMode) error {
	return replace(path, content, perm, true)
}

// WriteUnsynced is Write without the wait for the disk. The file outlasts a crash of the process, but not of the
// machine.
func WriteUnsynced(path string, content []byte, perm fs.FileMode) error {
	return replace(path, content, perm, false)
}

func replace(path string, content []byte, perm fs.FileMode, sync bool) error {
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil && sync {
		err = f.Sync()
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// SyncDir makes created, renamed and removed names in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
