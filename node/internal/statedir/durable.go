package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// WriteFile replaces a file through a temporary one. Content and name are on disk when it returns.
func WriteFile(path string, content []byte) error { return safefile.Write(path, content, 0o600) }

// RemoveFile removes a file, which may be missing. The removal is on disk when it returns.
func RemoveFile(path string) error {
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return SyncParent(path)
}

// SyncParent makes the names in a file's directory durable.
func SyncParent(path string) error {
	if err := safefile.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Exists reports whether a file or directory is there.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
