package implicitstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

// A file is "shipped" if it came from the image or the uploaded project, and "written" if a task has created or changed
// it. The store tells them apart by recording a stamp of each file before the container starts.

// stamp is the file metadata that is compared to detect a task's changes.
type stamp struct {
	Access         access
	Size, Modified int64
	// Sum is the checksum of a file that is mounted by itself. Programs often rewrite their configuration unchanged.
	Sum string
}

// access has a file's type, permissions and owner.
type access struct {
	Mode     fs.FileMode
	UID, GID int
}

func stampOf(info fs.FileInfo) stamp {
	s := stamp{Access: access{Mode: info.Mode()}, Size: info.Size(), Modified: info.ModTime().UnixNano()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		s.Access.UID, s.Access.GID = int(st.Uid), int(st.Gid)
	}
	return s
}

func (s stamp) sameContent(o stamp) bool {
	return s.Access.Mode.Type() == o.Access.Mode.Type() && s.Size == o.Size && s.Modified == o.Modified
}

// top is the name of the mounted directory or file itself. All other names are relative to it.
const top = "."

// tree is the content of a mount. It is read through root, so that no link of a running task leads to the node's files.
type tree struct {
	Mount
	root *os.Root // the directory above the source, which has nothing of other mounts
	// shipped is nil for a mount that was adopted: recorded only after its container had started.
	shipped map[string]stamp
}

// openTree returns a tree whose root the caller must close.
func (s *Store) openTree(m Mount) (*tree, error) {
	t := &tree{Mount: m}
	text, err := os.ReadFile(s.file(m, ".shipped"))
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(text)).Decode(&t.shipped) // JSON would garble names that are not UTF-8
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the list of shipped files: %w", err)
	}
	t.root, err = os.OpenRoot(filepath.Dir(m.Source))
	return t, err
}

// recordShipped stores what a new mount has, unless an earlier attempt has done so.
func (s *Store) recordShipped(ctx context.Context, m Mount) error {
	t, err := s.openTree(m)
	if err != nil {
		return err
	}
	defer t.root.Close()
	if t.shipped != nil {
		return nil
	}
	shipped := make(map[string]stamp)
	err = t.walk(ctx, top, func(name string, info fs.FileInfo) error {
		st := stampOf(info)
		if name == top && !info.IsDir() {
			st.Sum = t.checksum(name)
		}
		shipped[name] = st
		return nil
	})
	var text bytes.Buffer
	if err = errors.Join(err, gob.NewEncoder(&text).Encode(shipped)); err != nil {
		return err
	}
	return writeFile(s.file(m, ".shipped"), text.Bytes())
}

func (t *tree) inRoot(name string) string { return filepath.Join(filepath.Base(t.Source), name) }

func (t *tree) path(name string) string { return filepath.Join(t.Source, name) }

func (t *tree) lstat(name string) (fs.FileInfo, error) { return t.root.Lstat(t.inRoot(name)) }

// open opens a regular file or a directory, but not a pipe or device that a running task has put in its place.
func (t *tree) open(name string) (*os.File, error) {
	f, err := t.root.OpenFile(t.inRoot(name), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || isSpecialFile(info) {
		return nil, errors.Join(fmt.Errorf("%s was replaced while it was read", name), err, f.Close())
	}
	return f, nil
}

func isSpecialFile(info fs.FileInfo) bool { return !info.IsDir() && !info.Mode().IsRegular() }

// children returns the names of a directory's entries.
func (t *tree) children(dir string) ([]string, error) {
	f, err := t.open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names, err
}

// walk visits a name and all below it, except for files that go meanwhile.
func (t *tree) walk(ctx context.Context, name string, visit func(string, fs.FileInfo) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	info, err := t.lstat(name)
	if err != nil {
		return err
	}
	if err := visit(name, info); err != nil || !info.IsDir() {
		return err
	}
	children, err := t.children(name)
	for _, child := range children {
		if err := t.walk(ctx, child, visit); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

// written reports whether a task has created or changed a file that is no directory.
func (t *tree) written(name string, info fs.FileInfo) bool {
	was, isShipped := t.shipped[name]
	switch {
	case t.shipped == nil:
		return !info.ModTime().Before(t.Created) // an image's files keep their times
	case was.Sum != "":
		return was.Size != info.Size() || was.Sum != t.checksum(name)
	}
	return !isShipped || !was.sameContent(stampOf(info))
}

// hasWritten reports whether a task has written a regular file that matches, at or below a name.
func (t *tree) hasWritten(ctx context.Context, below string, matches func(string, fs.FileInfo) bool) (bool, error) {
	err := t.walk(ctx, below, func(name string, info fs.FileInfo) error {
		if info.Mode().IsRegular() && t.written(name, info) && matches(name, info) {
			return fs.SkipAll
		}
		return nil
	})
	if errors.Is(err, fs.SkipAll) {
		return true, nil
	}
	return false, err
}

// checksum returns "" for a file that cannot be read.
func (t *tree) checksum(name string) string {
	f, err := t.open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return ""
	}
	return string(sum.Sum(nil))
}

// isBinary applies Git's test to a regular file: a zero byte near the start. It is false for all other files.
func (t *tree) isBinary(name string) bool { return bytes.IndexByte(t.head(name), 0) >= 0 }

var pidLine = regexp.MustCompile(`^\s*\d{1,7}(\n|$)`)

// isPIDFile reports whether a regular file has the usual name and first line of a PID file.
func (t *tree) isPIDFile(name string) bool {
	return filepath.Ext(name) == ".pid" && pidLine.Match(t.head(name))
}

// head returns the start of a regular file, and nothing for other files.
func (t *tree) head(name string) []byte {
	if info, err := t.lstat(name); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := t.open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	start, _ := io.ReadAll(io.LimitReader(f, 8000)) // use what can be read
	return start
}

// setAccess gives a file its owner and permissions.
func (t *tree) setAccess(name string, a access) error {
	if err := t.root.Lchown(t.inRoot(name), a.UID, a.GID); err != nil || a.Mode.Type() == fs.ModeSymlink {
		return err
	}
	return t.root.Chmod(t.inRoot(name), a.Mode)
}

func (t *tree) setModified(name string, at time.Time) error {
	return t.root.Chtimes(t.inRoot(name), at, at)
}

func (t *tree) remove(name string) error { return t.root.RemoveAll(t.inRoot(name)) }
