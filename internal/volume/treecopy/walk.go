package treecopy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// This file walks a directory tree that containers may be changing. It opens each file relative to its directory's
// descriptor and follows no symbolic link, so that a concurrent change cannot lead it outside the tree.

const (
	blockSize = 16 << 10  // the unit in which a file's changes are found and sent
	chunkSize = 256 << 10 // the unit of reading; a chunk stays in the CPU's cache until it is hashed
	openDir   = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
)

// namesAtOnce bounds the memory for a directory. A larger directory is listed several times.
var namesAtOnce = 200_000

// errVanished means that a file was removed or replaced after its directory was listed. The walk leaves the file out.
var errVanished = errors.New("the file vanished")

var zeros [blockSize]byte

func isZero(b []byte) bool { return bytes.Equal(b, zeros[:len(b)]) }

// node is a file that a walk found.
type node struct {
	place
	path string
	stat unix.Stat_t
}

type inode struct{ device, number uint64 }

func (n *node) kind() uint32 { return n.stat.Mode & unix.S_IFMT }
func (n *node) inode() inode { return inode{uint64(n.stat.Dev), n.stat.Ino} }

// dataBytes is the size of a regular file without its holes.
func (n *node) dataBytes() int64 {
	if n.kind() != unix.S_IFREG {
		return 0
	}
	return min(n.stat.Size, n.stat.Blocks*512)
}

// Link is a symbolic link in a tree that is read as if its target were in its place. The caller chooses the target, so
// a change of the link has no effect.
type Link struct {
	// Path is relative to the tree. Target is absolute, and has no links.
	Path, Target string
}

// walker visits a tree in the order of comparePaths.
type walker struct {
	*meter
	visit func(n *node, firstName string) error // firstName is set for the further names of a file
	first map[inode]string
	proc  int // the directory /proc/self/fd
	chunk []byte
	only  string // see treeOf
	links []Link
}

// treeOf returns the directory to read for a path. A regular file is read as its directory with only that file.
func treeOf(path string) (dir, only string) {
	if st, err := os.Lstat(path); err == nil && st.Mode().IsRegular() {
		return filepath.Dir(path), filepath.Base(path)
	}
	return path, ""
}

func (w *walker) walk(dir string) (err error) {
	dir, w.only = treeOf(dir)
	root, err := unix.Open(dir, openDir&^unix.O_NOFOLLOW, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", dir, err)
	}
	defer unix.Close(root)
	if w.proc, err = unix.Open("/proc/self/fd", openDir, 0); err != nil {
		return fmt.Errorf("open /proc/self/fd: %w", err)
	}
	defer unix.Close(w.proc)
	w.first, w.chunk = map[inode]string{}, make([]byte, chunkSize)
	return w.step(root, ".", "", 0)
}

func (w *walker) step(dir int, name, path string, depth int) error {
	if err := w.tick(); err != nil {
		return err
	}
	for _, link := range w.links {
		if link.Path == path {
			dir, name = unix.AT_FDCWD, link.Target
		}
	}
	n := &node{place: place{dir, name, -1}, path: path}
	if err := unix.Fstatat(dir, name, &n.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return vanished("stat", path, err)
	}
	w.Entries++
	if n.kind() == unix.S_IFDIR {
		return w.directory(n, depth)
	}
	var firstName string
	if n.stat.Nlink > 1 {
		firstName = w.first[n.inode()]
	}
	err := w.visit(n, firstName)
	if n.fd >= 0 {
		unix.Close(n.fd)
	}
	if err == nil && n.stat.Nlink > 1 && firstName == "" {
		w.first[n.inode()] = path
	}
	return err
}

func (w *walker) directory(n *node, depth int) (err error) {
	if depth > maxDepth {
		return failed("read", n.path, fmt.Errorf("more than %d directories are nested", maxDepth))
	}
	if n.fd, err = openQuietly(n.dir, n.name, openDir); err != nil {
		return vanished("open", n.path, err)
	}
	dir := os.NewFile(uintptr(n.fd), n.path)
	defer dir.Close()
	if err := w.visit(n, ""); err != nil {
		return err
	}
	for after, more := "", true; more; {
		var names []string
		if depth == 0 && w.only != "" {
			names, more = []string{w.only}, false
		} else if names, more, err = namesAfter(dir, after); err != nil {
			return vanished("list", n.path, err)
		}
		for _, after = range names {
			if err := w.step(n.fd, after, join(n.path, after), depth+1); err == errVanished {
				w.Unsteady++
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// namesAfter returns the first names of a directory that sort after a name, and whether more follow.
func namesAfter(dir *os.File, after string) (names []string, more bool, err error) {
	if after != "" {
		_, err = dir.Seek(0, io.SeekStart)
	}
	var limit string
	for err == nil {
		var batch []string
		batch, err = dir.Readdirnames(1024)
		for _, name := range batch {
			if name > after && (!more || name < limit) {
				names = append(names, name)
			}
		}
		if len(names) >= 2*namesAtOnce {
			slices.Sort(names)
			names, limit, more = names[:namesAtOnce], names[namesAtOnce], true
		}
	}
	if err != io.EOF {
		return nil, false, err
	}
	slices.Sort(names)
	return slices.Compact(names), more, nil // a listing can repeat a name that is made again meanwhile
}

func vanished(operation, path string, err error) error {
	if path != "" && (errors.Is(err, unix.ENOENT) || err == unix.ENOTDIR || err == unix.ELOOP) {
		return errVanished
	}
	return failed(operation, path, err)
}

// openQuietly leaves the access time alone, if the process may.
func openQuietly(dir int, name string, flags int) (int, error) {
	fd, err := unix.Openat(dir, name, flags|unix.O_NOATIME, 0)
	if err == unix.EPERM {
		return unix.Openat(dir, name, flags, 0)
	}
	return fd, err
}

// open opens a regular file, and renews n.stat. It first looks at the file without opening it: the name may have
// become a fifo or a device, which reacts to being opened.
func (w *walker) open(n *node) error {
	handle, err := unix.Openat(n.dir, n.name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return vanished("open", n.path, err)
	}
	defer unix.Close(handle)
	if err := unix.Fstat(handle, &n.stat); err != nil {
		return vanished("stat", n.path, err)
	}
	if n.kind() != unix.S_IFREG {
		return errVanished
	}
	n.fd, err = openQuietly(w.proc, strconv.Itoa(handle), unix.O_RDONLY|unix.O_CLOEXEC)
	return failed("open", n.path, err)
}

// entry describes a node, and opens a regular file.
func (w *walker) entry(n *node, firstName string) (e entry, err error) {
	if firstName != "" {
		return entry{path: n.path, link: firstName}, nil
	}
	switch n.kind() {
	case unix.S_IFREG:
		if err := w.open(n); err != nil {
			return e, err
		}
		e.size = n.stat.Size
	case unix.S_IFLNK:
		size, err := unix.Readlinkat(n.dir, n.name, w.chunk)
		if err == unix.EINVAL {
			return e, errVanished
		} else if err != nil {
			return e, vanished("read", n.path, err)
		}
		e.link = string(w.chunk[:size])
	case unix.S_IFCHR, unix.S_IFBLK:
		e.device = uint64(n.stat.Rdev)
	}
	e.path, e.mode, e.uid, e.gid = n.path, n.stat.Mode, n.stat.Uid, n.stat.Gid
	e.mtime, e.atime = n.modified(), time.Unix(n.stat.Atim.Unix())
	e.xattrs, err = n.xattrs()
	// The attributes are read later than the mode, and the target cannot make an entry that contradicts itself.
	if n.fd < 0 && (len(e.xattrs) > 0 || err != nil) && n.changed() {
		return e, errVanished
	} else if err != nil {
		return e, vanished("read the attributes of", n.path, err)
	}
	e.takeModeFromACL()
	return e, nil
}

// readChunk reads from an open file up to an end. What a shrinking file no longer has reads as zeros.
func (w *walker) readChunk(n *node, offset, end int64) ([]byte, error) {
	chunk := w.chunk[:min(chunkSize, end-offset)]
	for done := 0; done < len(chunk); {
		size, err := unix.Pread(n.fd, chunk[done:], offset+int64(done))
		if err != nil {
			return nil, failed("read", n.path, err)
		} else if size == 0 {
			clear(chunk[done:])
			break
		}
		done += size
	}
	return chunk, w.tick()
}

// nextData returns the first offset from offset on that may hold data, or the size of the file.
func (n *node) nextData(offset int64) int64 {
	switch next, err := unix.Seek(n.fd, offset, unix.SEEK_DATA); err {
	case nil:
		return min(next, n.stat.Size)
	case unix.ENXIO:
		return n.stat.Size
	}
	return offset
}

// changed reports whether the file shows signs of a writer since n.stat was read.
func (n *node) changed() bool {
	var now unix.Stat_t
	err := unix.Fstatat(n.dir, n.name, &now, unix.AT_SYMLINK_NOFOLLOW)
	return err != nil || now.Ino != n.stat.Ino || now.Ctim != n.stat.Ctim || now.Size != n.stat.Size
}

func (n *node) modified() time.Time { return time.Unix(n.stat.Mtim.Unix()) }
