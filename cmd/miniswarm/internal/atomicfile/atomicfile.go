// Package atomicfile writes an archive to a file that gets its final name only when it is complete.
package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// ErrTerminal refuses a terminal as the destination.
var ErrTerminal = errors.New("cannot write a tar archive to the terminal; " +
	"name a file, or redirect standard output")

const (
	// partialSuffix tells our unfinished files from those of other programs.
	partialSuffix = ".miniswarm.partial"
	// abandonedAfter is how long an unfinished file must be unchanged before another run removes it.
	abandonedAfter = 24 * time.Hour
	syncEvery      = 32 << 20
)

// File is a file that gets its final name when it is complete.
type File struct {
	*os.File
	// partial is empty for a device or pipe, which is written as it is.
	name, partial string
	replace       bool
	unsynced      int
	syncing       errgroup.Group
}

// Write periodically starts an fsync in the background, so that Commit has little left to flush.
func (f *File) Write(p []byte) (int, error) {
	if f.unsynced += len(p); f.unsynced >= syncEvery && !f.Streams() && f.syncing.TryGo(f.Sync) {
		f.unsynced = 0
	}
	return f.File.Write(p)
}

func fileExists(name string) error {
	return fmt.Errorf("%s exists; use another name, or --force to replace it", name)
}

// Create fails early if the file cannot be written. A dry run does not open a pipe, whose reader would get EOF.
func Create(name string, replace, dryRun bool) (f *File, err error) {
	f = &File{name: name, replace: replace}
	f.syncing.SetLimit(1)
	switch info, err := os.Stat(name); {
	case err != nil:
	case info.IsDir():
		return nil, fmt.Errorf("%s is a directory; name a file in it, such as %s", name,
			filepath.Join(name, "backup.tar"))
	case !info.Mode().IsRegular() && dryRun:
		return f, nil
	case !replace && (info.Mode().IsRegular() || info.Mode().Type() == fs.ModeDevice):
		return nil, fileExists(name)
	case !info.Mode().IsRegular():
		if f.File, err = os.OpenFile(name, os.O_WRONLY, 0); err == nil && term.IsTerminal(int(f.Fd())) {
			f.Discard()
			err = ErrTerminal
		}
		return f, err
	default:
		if f.name, err = filepath.EvalSymlinks(name); err != nil {
			return nil, err
		}
	}
	if !dryRun {
		removeAbandoned(filepath.Dir(f.name))
	}
	f.File, err = os.CreateTemp(filepath.Dir(f.name), "."+filepath.Base(f.name)+".*"+partialSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot write %s: the directory %s does not exist", name, filepath.Dir(f.name))
	} else if err != nil {
		return nil, fmt.Errorf("cannot write %s: %w", name, errors.Unwrap(err))
	}
	f.partial = f.Name()
	return f, nil
}

// removeAbandoned removes the partial files of killed commands, where permissions allow.
func removeAbandoned(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") || !strings.HasSuffix(e.Name(), partialSuffix) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// Streams reports whether the file is a device or pipe, whose reader has what was written before a failure.
func (f *File) Streams() bool { return f.partial == "" }

// Divert adds suffix to the name that the file gets, unless it streams.
func (f *File) Divert(suffix string) {
	if !f.Streams() {
		f.name += suffix
	}
}

// Target returns the name that Commit gives the file.
func (f *File) Target() string { return f.name }

// Commit makes the file durable, and gives it its name.
func (f *File) Commit() error {
	if f.partial == "" {
		return f.Close()
	}
	if err := errors.Join(f.syncing.Wait(), f.Sync(), f.Close()); err != nil { // only one sync reports an error
		return fmt.Errorf("cannot write %s: %w", f.name, err)
	}
	if _, err := os.Lstat(f.name); err == nil && !f.replace { // it was made during the export
		return fileExists(f.name)
	}
	if err := safefile.Rename(f.partial, f.name); errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot write %s: %w; it may be immutable or another user's, so use a new name", f.name, err)
	} else if err != nil {
		return fmt.Errorf("cannot write %s: %w", f.name, err)
	}
	return nil
}

// Discard does nothing after Commit.
func (f *File) Discard() {
	_, _ = f.Close(), f.syncing.Wait()
	if f.partial != "" {
		_ = os.Remove(f.partial)
	}
}
