package identity

import (
	"errors"
	"os"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// fileSystem changes the files of a Store. Tests replace it to simulate a power failure between any two steps. Files
// are read directly.
type fileSystem interface {
	// mkdir creates a directory and its parents. Afterwards only the owner can read the directory, even if it existed.
	mkdir(dir string) error
	// write creates or replaces a file that only its owner can read. It returns when the content is on disk.
	write(path string, content []byte) error
	// sync makes created and renamed files in a directory durable.
	sync(dir string) error
	rename(from, to string) error
	remove(path string) error
	removeAll(dir string) error
}

type osFileSystem struct{}

func (osFileSystem) mkdir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}

func (osFileSystem) write(path string, content []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.Chmod(0o600); err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.Sync()
}

func (osFileSystem) sync(dir string) error        { return safefile.SyncDir(dir) }
func (osFileSystem) rename(from, to string) error { return os.Rename(from, to) }
func (osFileSystem) remove(path string) error     { return os.Remove(path) }
func (osFileSystem) removeAll(dir string) error   { return os.RemoveAll(dir) }
