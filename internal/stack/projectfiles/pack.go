package projectfiles

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// This file packs the source of a bind mount, a file or directory on the user's machine, into a reproducible tar
// archive that 'stack deploy' uploads to the cluster.

// The limits of one source. A read-only one may exceed the first two; see large.go.
const (
	MaxBytes   = 100 << 20
	MaxEntries = 20_000
	// MaxDepth is well below what nodes unpack.
	MaxDepth = 200
)

// Root is the name that the source has in its archive.
const Root = "content"

// ErrTooLarge means that a source is beyond [MaxBytes] or [MaxEntries].
var ErrTooLarge = fmt.Errorf("it has more than %d MiB or %d files", MaxBytes>>20, MaxEntries)

var errTooDeep = fmt.Errorf("its directories are nested more than %d deep", MaxDepth)

// Kind says what a source is on the user's machine.
type Kind int

// The kinds. Other is a socket, a device or the like.
const (
	Missing Kind = iota
	File
	EmptyDirectory
	Directory
	Other
)

// Local describes a source on the user's machine.
type Local struct {
	Kind  Kind
	Bytes int64
	// Placeholders is set for a directory that has only the files that keep it in a repository, such as .gitkeep.
	Placeholders bool
	// SQLite is set for a file with the header of a SQLite database.
	SQLite bool
	// Err says why it cannot be sent. With [ErrTooLarge], Bytes is incomplete, and a read-only source can be sent.
	Err error
}

// Inspect looks at a source. It reads only the header of a single file, and stops at the limits. Unless the source may
// be sent, it does not look into it. covered is as for [Pack].
func Inspect(source string, maySend bool, covered ...string) Local {
	info, err := os.Stat(pathname.Local(runtime.GOOS, source))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return Local{}
	case err != nil:
		return Local{Kind: Directory, Err: err}
	case !info.IsDir() && !info.Mode().IsRegular():
		return Local{Kind: Other}
	}
	local := Local{Kind: File}
	if info.IsDir() {
		local.Kind = EmptyDirectory
	}
	if !maySend {
		return local
	}
	local.SQLite = local.Kind == File && HasSQLiteHeader(pathname.Local(runtime.GOOS, source))
	hasContent := false
	local.Err = walk(runtime.GOOS, source, covered, withinLimits(func(h *tar.Header, _ io.Reader) error {
		hasContent = hasContent || h.Typeflag != tar.TypeDir && !slices.Contains(placeholders, filepath.Base(h.Name))
		if local.Bytes += h.Size; h.Name != Root {
			local.Kind = Directory
		}
		return nil
	}))
	if local.Err != nil && info.IsDir() {
		local.Kind = Directory
	}
	local.Placeholders = local.Kind == Directory && local.Err == nil && !hasContent
	return local
}

const sqliteHeader = "SQLite format 3\x00"

// HasSQLiteHeader reports whether a regular file can be read, and begins as a SQLite database does.
func HasSQLiteHeader(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	start := make([]byte, len(sqliteHeader))
	_, err = io.ReadFull(f, start)
	return err == nil && string(start) == sqliteHeader
}

var placeholders = []string{".gitkeep", ".keep", ".gitignore", ".empty", ".placeholder", ".DS_Store"}

// Pack writes a source as a tar archive. The same names, content, owners and permissions give the same bytes. Links
// inside a directory stay links, as in a bind mount. Sockets, devices and .git are left out. The source "" is an empty
// directory. The covered files and directories are empty: they are needed only as mount points.
func Pack(w io.Writer, source string, covered ...string) error {
	archive := tar.NewWriter(w)
	add := func(h *tar.Header, content io.Reader) error {
		h.ModTime, h.Format = time.Unix(0, 0), tar.FormatGNU // takes names in any encoding
		if err := archive.WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		_, err := io.Copy(archive, content)
		if errors.Is(err, tar.ErrWriteTooLong) || err == nil && archive.Flush() != nil {
			return fmt.Errorf("%s has changed while it was read", source+h.Name[len(Root):])
		}
		return err
	}
	var err error
	if source == "" {
		err = add(&tar.Header{Typeflag: tar.TypeDir, Name: Root, Mode: 0o755}, nil)
	} else {
		err = walk(runtime.GOOS, source, covered, add)
	}
	if err != nil {
		return err
	}
	return archive.Close()
}

// visitor takes an entry of a source. Only a file has content.
type visitor func(h *tar.Header, content io.Reader) error

// withinLimits ends a walk with [ErrTooLarge].
func withinLimits(visit visitor) visitor {
	entries, bytes := 0, int64(0)
	return func(h *tar.Header, content io.Reader) error {
		if entries, bytes = entries+1, bytes+h.Size; entries > MaxEntries || bytes > MaxBytes {
			return ErrTooLarge
		}
		return visit(h, content)
	}
}

// walk visits the entries of a source in the order of their names.
func walk(system, source string, covered []string, visit visitor) error {
	root, err := filepath.EvalSymlinks(pathname.Local(runtime.GOOS, source))
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name != root && entry.Name() == ".git" && entry.IsDir() { // every 'git fetch' would replace the tasks
			return fs.SkipDir
		}
		if system == "darwin" && entry.Name() == ".DS_Store" && entry.Type().IsRegular() { // so would the Finder
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		h := headerOf(system, path.Join(Root, filepath.ToSlash(name[len(root):])), info)
		isCovered := slices.Contains(covered, strings.TrimPrefix(h.Name, Root+"/")) && name != root
		if isCovered {
			h.Size = 0
		}
		if strings.Count(h.Name, "/") > MaxDepth {
			return errTooDeep
		}
		switch h.Typeflag {
		case tar.TypeDir:
			if err := visit(h, nil); err != nil || !isCovered {
				return err
			}
			return fs.SkipDir
		case tar.TypeSymlink:
			if h.Linkname, err = os.Readlink(name); err != nil {
				return err
			}
			h.Linkname = pathname.ForNode(system, h.Linkname)
			return visit(h, nil)
		case tar.TypeReg:
			f, err := os.Open(name)
			if err != nil {
				return err
			}
			defer f.Close()
			if system == "windows" && isProgram(f) {
				h.Mode = 0o755
			}
			return visit(h, f)
		}
		if system == "windows" && info.Mode()&fs.ModeIrregular != 0 {
			return fmt.Errorf("%s is a junction, or a file that a cloud drive manages", name)
		}
		return nil
	})
}

// headerOf returns a header without a type for what an archive leaves out. It drops setuid and setgid.
func headerOf(system, name string, info fs.FileInfo) *tar.Header {
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm())}
	if info.Mode()&fs.ModeSticky != 0 {
		h.Mode |= 0o1000
	}
	h.Uid, h.Gid = owner(info)
	if system == "windows" { // it has neither owners nor permissions of this kind
		h.Uid, h.Gid, h.Mode = 0, 0, usualModes[info.Mode().Type()]
	}
	switch info.Mode().Type() {
	case 0:
		h.Typeflag, h.Size = tar.TypeReg, info.Size()
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
	}
	return h
}

// usualModes are those of a checkout on Linux.
var usualModes = map[fs.FileMode]int64{0: 0o644, fs.ModeDir: 0o755, fs.ModeSymlink: 0o777}

// isProgram reports whether a file begins as a script or a program for Linux does.
func isProgram(f io.ReaderAt) bool {
	var start [4]byte
	_, _ = f.ReadAt(start[:], 0) // a short file is no program, and packing reports other errors
	return string(start[:2]) == "#!" || string(start[:]) == "\x7fELF"
}
