package treecopy

import (
	"cmp"
	"encoding/binary"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// hardLink is the kind of every name of a file but the first. Such an entry has only a path and a link.
	hardLink = 0
	// maxDepth bounds the directories that are open at one time.
	maxDepth = 1000
)

// entry is the metadata of one file, directory or link in a tree that is copied. Source and target exchange entries in
// encoded form, and compare those bytes to detect changes.
type entry struct {
	path         string // relative and clean; empty for the root
	link         string
	mode         uint32 // kind and permissions, as in stat
	uid, gid     uint32
	size         int64 // of a regular file
	device       uint64
	mtime, atime time.Time
	xattrs       []xattr // sorted by name
}

func (e *entry) kind() uint32 { return e.mode & unix.S_IFMT }

// encode appends the entry without its access time, which reading changes. Equal entries have equal bytes.
func (e *entry) encode(b []byte) []byte {
	for _, n := range [...]int64{
		int64(e.mode), int64(e.uid), int64(e.gid), e.size, int64(e.device), e.mtime.Unix(), int64(e.mtime.Nanosecond()),
	} {
		b = binary.AppendVarint(b, n)
	}
	text := func(s string) { b = append(binary.AppendVarint(b, int64(len(s))), s...) }
	text(e.path)
	text(e.link)
	for _, x := range e.xattrs {
		text(x.name)
		text(x.value)
	}
	return b
}

func decodeEntry(b []byte) (entry, error) {
	ok := true
	number := func() int64 {
		n, size := binary.Varint(b)
		ok = ok && size > 0
		b = b[max(size, 0):]
		return n
	}
	text := func() (s string) {
		n := number()
		if ok = ok && n >= 0 && n <= int64(len(b)); ok {
			s, b = string(b[:n]), b[n:]
		}
		return s
	}
	e := entry{
		mode: uint32(number()), uid: uint32(number()), gid: uint32(number()), size: number(), device: uint64(number()),
		mtime: time.Unix(number(), number()), path: text(), link: text(),
	}
	for ok && len(b) > 0 {
		e.xattrs = append(e.xattrs, xattr{text(), text()})
	}
	if !ok || e.size < 0 {
		return e, malformed("an entry is damaged")
	}
	return e, nil
}

// isInside reports whether a path is clean and below the root. Unlike fs.ValidPath, it accepts any encoding.
func isInside(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." {
			return false
		}
	}
	return true
}

func split(path string) (dir, name string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

func join(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// contains reports whether path is dir or lies below dir.
func contains(dir, path string) bool {
	return dir == "" || strings.HasPrefix(path, dir) && (len(path) == len(dir) || path[len(dir)] == '/')
}

// comparePaths orders paths as a walk visits them: a directory's content comes before the directory's next sibling.
func comparePaths(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}
