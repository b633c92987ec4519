package treecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// A journal is a write-ahead log for updating a complete copy. Incoming passes (sets of changes) are stored first, and
// applied only at the commit, so that recovery from a crash yields either the old copy or the new one.

// The files of a journal.
const (
	passPrefix  = "pass-"
	reserveFile = "reserve" // holds the space that applying needs
	wholeFile   = "whole"   // from its creation on, the passes are applied and no longer dropped
)

// journal keeps the passes of a session beside the tree that they change.
type journal struct {
	dir     string
	passes  int
	room    int64 // at most this much is added to the tree
	entries uint64
}

// Recover finishes a committed journal of [NewJournaledTarget], and drops any other. A copy is complete only after
// Recover has succeeded. Recover must not run beside a session with the same journal.
func Recover(ctx context.Context, dir, scratch, journalDir string) (err error) {
	t := NewJournaledTarget(dir, scratch, journalDir)
	defer t.Close()
	defer classify(&err)
	return t.journal.recover(ctx, &t.tree)
}

// add stores a pass durably, and returns its digest.
func (j *journal) add(m *meter, frames *frameReader) (string, error) {
	if err := os.MkdirAll(j.dir, 0o700); err != nil {
		return "", err
	}
	j.passes++
	file, err := os.Create(filepath.Join(j.dir, fmt.Sprintf("%s%09d", passPrefix, j.passes)))
	if err != nil {
		return "", err
	}
	defer file.Close()
	w, fd := newFrameWriter(file), int(file.Fd())
	w.put(frameBegin, formatVersion, nil)
	var dirty backlog
	digest, err := frames.each(m, func(f frame) error {
		m.count(f)
		j.room += int64(len(f.body)) + pageSize
		if f.kind == frameEntry {
			j.entries++
		}
		return cmp.Or(w.put(f.kind, f.number, f.body), dirty.add(fd, headerSize+len(f.body)))
	})
	if err != nil {
		return "", err
	}
	w.put(frameEnd, 0, []byte(digest))
	return digest, cmp.Or(w.Flush(), file.Sync())
}

func (j *journal) commit(ctx context.Context, t *tree) error {
	oldIndex, err := t.index.file.Stat()
	if err != nil {
		return err
	}
	// The new index and the file system's own records need space too.
	if err := j.reserve(j.room + j.room/128 + oldIndex.Size() + 1<<20); err != nil {
		return errors.Join(err, j.remove())
	}
	if err := steps(ctx,
		func() error { return safefile.SyncDir(filepath.Dir(j.dir)) },
		func() error { return safefile.SyncDir(j.dir) },
		func() error { return safefile.Write(filepath.Join(j.dir, wholeFile), nil, 0o600) },
	); err != nil {
		return err
	}
	return j.recover(ctx, t)
}

func (j *journal) reserve(size int64) error {
	file, err := os.Create(filepath.Join(j.dir, reserveFile))
	if err != nil {
		return err
	}
	defer file.Close()
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
		return fmt.Errorf("ask for the free space of %s: %w", j.dir, err)
	}
	// Asking first keeps a hopeless attempt from filling the disk for everybody.
	if disk.Blocks > 0 && disk.Bfree*uint64(disk.Bsize) < uint64(size) || disk.Files > 0 && disk.Ffree < j.entries+4 {
		return fmt.Errorf("reserve %d bytes and %d files: %w", size, j.entries, unix.ENOSPC)
	}
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Fallocate(int(file.Fd()), 0, 0, size)
	}
	if err != nil && err != unix.EOPNOTSUPP {
		return fmt.Errorf("reserve %d bytes: %w", size, err)
	}
	return nil
}

// recover applies the passes of a complete journal, and removes the journal. Only the first remaining pass can be
// applied in part, because a pass is removed before the next one begins.
func (j *journal) recover(ctx context.Context, t *tree) error {
	*j = journal{dir: j.dir}
	files, err := os.ReadDir(j.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return f.Name() == wholeFile }) {
		return j.remove()
	}
	syncDir := func() error { return safefile.SyncDir(j.dir) }
	todo := []func() error{syncDir, func() error { return os.RemoveAll(filepath.Join(j.dir, reserveFile)) }}
	files = slices.DeleteFunc(files, func(f fs.DirEntry) bool { return !strings.HasPrefix(f.Name(), passPrefix) })
	for i, f := range files {
		path := filepath.Join(j.dir, f.Name())
		todo = append(todo,
			func() error { return applyFile(ctx, t, path, i == len(files)-1) },
			func() error { return os.Remove(path) },
			syncDir)
	}
	return steps(ctx, append(todo, j.remove)...)
}

func applyFile(ctx context.Context, t *tree, path string, verify bool) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	frames, _, err := readFrames(file)
	if err == nil {
		_, err = t.apply(&meter{ctx: ctx}, frames, verify)
	}
	return err
}

// remove is durable, so that an old mark cannot declare the passes of a later session complete.
func (j *journal) remove() error {
	if err := os.RemoveAll(j.dir); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(j.dir))
}

// steps stops at the first error, or when the context ends.
func steps(ctx context.Context, todo ...func() error) error {
	for _, step := range todo {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
