package treecopy

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file creates the files of an incoming copy or tar archive. An entry is the metadata of one file, directory or
// link. The input is not trusted, so paths that lead outside the directory are rejected.

// pageSize is the smallest hole.
const pageSize = 4096

// writer makes entries below a directory, in any order, and never through a symbolic link. A file or directory gets
// its metadata when the writer leaves it.
type writer struct {
	root    *os.Root
	flusher flusher
	dirs    []opened // the root, and the directories down to the last entry
	file    opened   // the last entry, if that is a regular file
	patch   bool     // the file may have data where zeros are written
	end     int64    // the file's size so far
	dirty   backlog
	merging bool // see Merge
}

type opened struct {
	entry
	at place
	// timesOnly marks a directory that the writer only passes through.
	timesOnly bool
}

func newWriter(dir string) (*writer, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open(dir, openDir&^unix.O_NOFOLLOW, 0)
	if err != nil {
		root.Close()
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	w := &writer{root: root, flusher: flusher{root: fd}}
	if err := w.passThrough(fd, ".", ""); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *writer) close() {
	if w.file.mode != 0 {
		unix.Close(w.file.at.fd)
	}
	for _, d := range w.dirs {
		unix.Close(d.at.fd)
	}
	w.flusher.close()
	w.root.Close()
}

// finish leaves all files and directories. They are durable after the flusher's sync.
func (w *writer) finish() error {
	err := w.leaveFile()
	for err == nil && len(w.dirs) > 0 {
		err = w.leaveDir()
	}
	return err
}

// put makes an entry in place of whatever has its path. With patch, the path is a regular file that keeps its data.
func (w *writer) put(e entry, patch bool) error {
	if e.path == "" && e.kind() == unix.S_IFDIR {
		w.dirs[0].entry, w.dirs[0].timesOnly = e, w.merging
		return nil
	}
	at, err := w.reach(e.path)
	if err != nil {
		return err
	}
	if patch {
		// The source may have sent a device under that name, and opening one can be enough to harm the machine.
		var stat unix.Stat_t
		err := unix.Fstatat(at.dir, at.name, &stat, unix.AT_SYMLINK_NOFOLLOW)
		if err == nil && stat.Mode&unix.S_IFMT != unix.S_IFREG {
			return malformed("%q is to be changed, but is not a regular file", e.path)
		}
		if at.fd, err = unix.Openat(at.dir, at.name, openFile|unix.O_NONBLOCK, 0); err != nil {
			return failed("open", e.path, err)
		}
		w.file, w.patch, w.end = opened{entry: e, at: at}, true, e.size
		return failed("resize", e.path, unix.Ftruncate(at.fd, e.size))
	}
	if at.fd, err = w.create(at, &e); errors.Is(err, unix.EEXIST) {
		if err = w.makeRoom(at, &e); err == nil {
			at.fd, err = w.create(at, &e)
		}
	}
	if err != nil {
		return failed("create", e.path, err)
	}
	switch e.kind() {
	case unix.S_IFDIR:
		w.dirs = append(w.dirs, opened{entry: e, at: at})
	case unix.S_IFREG:
		w.file, w.patch, w.end = opened{entry: e, at: at}, false, 0
	case hardLink:
	default:
		w.flusher.many = true // the entry has no descriptor to sync
		return w.setMetadata(opened{entry: e, at: at})
	}
	return nil
}

const openFile = unix.O_WRONLY | unix.O_NOFOLLOW | unix.O_CLOEXEC

// create returns the descriptor of a directory or regular file, and otherwise -1.
func (w *writer) create(at place, e *entry) (int, error) {
	switch e.kind() {
	case unix.S_IFREG:
		return unix.Openat(at.dir, at.name, openFile|unix.O_CREAT|unix.O_EXCL, 0o600)
	case unix.S_IFDIR:
		if err := unix.Mkdirat(at.dir, at.name, 0o700); err != nil && err != unix.EEXIST {
			return -1, err
		}
		fd, err := unix.Openat(at.dir, at.name, openDir, 0)
		if err == unix.ENOTDIR || err == unix.ELOOP {
			err = unix.EEXIST
		}
		return fd, err
	case unix.S_IFLNK:
		return -1, unix.Symlinkat(e.link, at.dir, at.name)
	case hardLink:
		if w.merging && w.isBehindLink(e.link) {
			return -1, &OutsideError{Entry: e.path, Link: e.link}
		}
		err := w.root.Link(e.link, e.path)
		if escapes(err) {
			err = &OutsideError{Entry: e.path, Link: e.link}
		}
		return -1, err
	}
	return -1, unix.Mknodat(at.dir, at.name, e.kind()|0o600, int(e.device))
}

// escapes recognizes os.Root's refusal, which has no exported name: its other errors come from the kernel.
func escapes(err error) bool {
	_, fromKernel := errors.AsType[unix.Errno](err)
	return err != nil && !fromKernel
}

func (w *writer) remove(path string) error {
	if _, err := w.reach(path); err != nil {
		return err
	}
	return w.root.RemoveAll(path)
}

// reach opens the directories above a path, and makes the missing ones.
func (w *writer) reach(path string) (place, error) {
	if !isInside(path) {
		return place{}, &OutsideError{Entry: path}
	}
	if strings.Count(path, "/") > maxDepth {
		return place{}, malformed("a path has more than %d directories", maxDepth)
	}
	parent, name := split(path)
	err := w.leaveFile()
	for err == nil {
		top := &w.dirs[len(w.dirs)-1]
		if top.path == parent {
			return place{top.at.fd, name, -1}, nil
		} else if !contains(top.path, parent) {
			err = w.leaveDir()
			continue
		}
		next, _, _ := strings.Cut(strings.TrimPrefix(parent[len(top.path):], "/"), "/")
		if err = w.passThrough(top.at.fd, next, join(top.path, next)); errors.Is(err, unix.ENOTDIR) {
			err = &OutsideError{Entry: path}
		}
	}
	return place{}, err
}

func (w *writer) passThrough(dir int, name, path string) error {
	fd, err := unix.Openat(dir, name, openDir, 0)
	if err == unix.ENOENT {
		if err = unix.Mkdirat(dir, name, 0o755); err == nil {
			err = unix.Fchmodat(dir, name, 0o755, 0) // whatever the umask
		}
		if err == nil {
			fd, err = unix.Openat(dir, name, openDir, 0)
		}
	}
	if err != nil {
		return failed("open", path, err)
	}
	var stat unix.Stat_t
	err = unix.Fstat(fd, &stat)
	e := entry{path: path, mtime: time.Unix(stat.Mtim.Unix()), atime: time.Unix(stat.Atim.Unix())}
	w.dirs = append(w.dirs, opened{e, place{dir, name, fd}, true})
	return failed("stat", path, err)
}

func (w *writer) leaveDir() error {
	d := w.dirs[len(w.dirs)-1]
	w.dirs = w.dirs[:len(w.dirs)-1]
	return errors.Join(w.setMetadata(d), w.flusher.take(d.at.fd, 0))
}

func (w *writer) leaveFile() (err error) {
	f, dirty := w.file, w.dirty
	if f.mode == 0 {
		return nil
	}
	w.file, w.dirty = opened{}, 0
	if w.end != f.size {
		err = failed("resize", f.path, unix.Ftruncate(f.at.fd, f.size))
	}
	return errors.Join(err, w.setMetadata(f), w.flusher.take(f.at.fd, dirty))
}

// writeAt writes to the last entry, and leaves holes for pages of zeros.
func (w *writer) writeAt(data []byte, offset int64) error {
	if w.file.mode == 0 || offset < 0 || offset > w.file.size-int64(len(data)) {
		return malformed("data lies outside a file")
	}
	page := func(at int) []byte { return data[at:min(at+pageSize, len(data))] }
	for len(data) > 0 {
		hole, size := isZero(page(0)), len(page(0))
		for size < len(data) && isZero(page(size)) == hole {
			size += len(page(size))
		}
		if err := w.writeRun(data[:size], offset, hole); err != nil {
			return failed("write", w.file.path, err)
		}
		data, offset = data[size:], offset+int64(size)
	}
	return nil
}

func (w *writer) writeRun(data []byte, offset int64, hole bool) error {
	fd := w.file.at.fd
	if hole && (!w.patch ||
		unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, int64(len(data))) == nil) {
		return nil
	}
	for done := 0; done < len(data); {
		n, err := unix.Pwrite(fd, data[done:], offset+int64(done))
		if err != nil {
			return err
		}
		done += n
	}
	w.end = max(w.end, offset+int64(len(data)))
	return w.dirty.add(fd, len(data))
}

// setMetadata keeps an order: a new owner clears the setuid bit and capabilities, and an ACL changes the mode.
func (w *writer) setMetadata(o opened) error {
	if o.timesOnly && w.merging { // the directory may be another user's
		return nil
	}
	if !o.timesOnly && !w.merging {
		if err := unix.Fchownat(o.at.dir, o.at.name, int(o.uid), int(o.gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return failed("set the owner of", o.path, err)
		}
		if err := o.at.setXattrs(o.xattrs); err != nil {
			return failed("write", o.path, err)
		}
	}
	if !o.timesOnly && o.kind() != unix.S_IFLNK {
		if err := o.at.chmod(o.mode & 0o7777); err != nil {
			return failed("set the mode of", o.path, err)
		}
	}
	atime, _ := unix.TimeToTimespec(o.atime)
	mtime, err := unix.TimeToTimespec(o.mtime)
	if err == nil {
		err = unix.UtimesNanoAt(o.at.dir, o.at.name, []unix.Timespec{atime, mtime}, unix.AT_SYMLINK_NOFOLLOW)
	}
	return failed("set the times of", o.path, err)
}
