// Package plaincopy unpacks what "service cp" gets from a replica, on any system. It makes only files and directories,
// so that no container can choose where this copy or a later one is written.
package plaincopy

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// errLeftOut is for an entry that this machine cannot have. The copy goes on without it.
var errLeftOut = errors.New("left out")

// Merge unpacks the entry from of an archive as dir/to, beside the files that are there, and returns the size of its
// files. An empty name is the archive's root, or dir itself. If Merge leaves entries out, it fails after the others.
func Merge(ctx context.Context, dir string, r io.Reader, from, to string, progress func(int64)) (int64, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return 0, err
	}
	defer root.Close()
	// Package tar takes the end of the data between two entries for the end of the archive. A whole one ends earlier.
	archive := tar.NewReader(io.MultiReader(r, cutOff{}))
	u := unpacker{root: root, archive: archive, from: from, to: to, made: map[string]string{}}
	var leftOut []string
	for ctx.Err() == nil {
		h, err := u.archive.Next()
		if err == io.EOF && len(leftOut) > 0 {
			return u.size, fmt.Errorf("it lacks %s, such as %q: the client skips links, devices, and names that are "+
				"invalid or ambiguous on this system; for an archive with all of them, copy to -",
				humanize.Count(len(leftOut), "file"), leftOut[0])
		} else if err == io.EOF {
			return u.size, nil
		} else if err != nil {
			return u.size, err
		}
		if err := u.unpack(h); errors.Is(err, errLeftOut) {
			leftOut = append(leftOut, h.Name)
		} else if err != nil {
			return u.size, err
		}
		progress(u.size)
	}
	return u.size, ctx.Err()
}

type cutOff struct{}

func (cutOff) Read([]byte) (int, error) { return 0, errors.New("unexpected end of data") }

type unpacker struct {
	root     *os.Root
	archive  *tar.Reader
	from, to string
	size     int64
	made     map[string]string // the paths of this copy, by their lower case
}

// place returns the path for a name in the archive, and whether it may be written. Its parent directory must be part of
// this copy.
func (u *unpacker) place(name string) (string, bool) {
	rest, inside := strings.CutPrefix(asDir(name), asDir(u.from))
	local, err := filepath.Localize(path.Join(".", u.to, rest))
	_, hasParent := u.made[strings.ToLower(filepath.Dir(local))]
	return local, inside && err == nil && (rest == "" || hasParent)
}

func asDir(name string) string { return strings.TrimSuffix(path.Join("/", name), "/") + "/" }

func (u *unpacker) unpack(h *tar.Header) (err error) {
	name, ok := u.place(h.Name)
	old, _ := u.root.Lstat(name) // making the entry reports an error
	if twin, has := u.made[strings.ToLower(name)]; has && old != nil {
		first, _ := u.root.Lstat(twin)
		ok = ok && !os.SameFile(old, first) // macOS and Windows take Makefile and makefile for one name
	}
	isDir, mode := h.Typeflag == tar.TypeDir, h.FileInfo().Mode().Perm()
	original, hasOriginal := u.place(h.Linkname)
	hasOriginal = h.Typeflag == tar.TypeLink && hasOriginal && u.made[strings.ToLower(original)] == original
	switch {
	case !ok, !isDir && h.Typeflag != tar.TypeReg && !hasOriginal:
		return errLeftOut
	case old != nil && old.IsDir() != isDir:
		return fmt.Errorf("a directory and a file cannot replace each other; remove %s first",
			filepath.Join(u.root.Name(), name))
	case old != nil && !isDir:
		err = u.root.Remove(name) // a link is replaced, and not written through
	case old == nil && isDir:
		err = u.root.Mkdir(name, mode|0o700)
	}
	if u.made[strings.ToLower(name)] = name; err != nil || isDir {
		return err
	}
	if hasOriginal {
		return u.root.Link(original, name)
	}
	return u.write(name, mode, h)
}

func (u *unpacker) write(name string, mode fs.FileMode, h *tar.Header) error {
	f, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	n, err := io.Copy(f, u.archive)
	u.size += n
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return u.root.Chtimes(name, h.ModTime, h.ModTime)
}
