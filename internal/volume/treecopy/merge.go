package treecopy

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// MergeOptions are the options of [Merge].
type MergeOptions struct {
	// From is the name of the one file or directory that the archive may have, "" for the archive's root.
	From string
	// To is the name that it gets in the directory. With "", its content goes into the directory itself.
	To       string
	Progress Progress
}

// Merge unpacks a tar archive beside the files that a directory has, as "docker cp" does. The files belong to the
// caller. Files and links are replaced, never written through, and a directory is not exchanged for anything else.
func Merge(ctx context.Context, dir string, r io.Reader, options MergeOptions) (_ Stats, err error) {
	defer classify(&err)
	w, err := newWriter(dir)
	if err != nil {
		return Stats{}, err
	}
	defer w.close()
	w.merging = true
	in := &importer{meter: meter{ctx: ctx, progress: options.Progress}, w: w, chunk: make([]byte, chunkSize)}
	in.merge = &options
	if err := in.unpack(r); err != nil {
		return in.Stats, err
	}
	return in.Stats, errors.Join(w.finish(), w.flusher.wait(), w.flusher.closeFiles())
}

// rename returns the path in the directory for a name in the archive, and whether the archive may have that name.
func (o *MergeOptions) rename(name string) (string, bool) {
	clean, inside := cleanName(strings.TrimPrefix(name, "/")) // the names in a copy of / begin with a slash
	if !inside || !contains(o.From, clean) {
		return "", false
	}
	return strings.TrimSuffix(join(o.To, strings.TrimPrefix(clean[len(o.From):], "/")), "/"), true
}

// stripPrivileges takes from an entry what would give the users of this machine the rights of the caller, who becomes
// its owner.
func stripPrivileges(e *entry) {
	e.xattrs = nil
	switch e.kind() {
	case unix.S_IFREG:
		e.mode &^= unix.S_ISUID | unix.S_ISGID
	case unix.S_IFBLK, unix.S_IFCHR:
		e.mode &^= 0o077
	case unix.S_IFLNK:
		e.mtime = e.mtime.Truncate(time.Second) // see IsUnpacked
	}
}

// IsUnpacked reports whether a symbolic link with that time of modification has come from an archive. Such a time is
// whole seconds, after [Merge] as after "docker cp". A link that a person has made has the nanoseconds of the clock.
func IsUnpacked(modified time.Time) bool { return modified.Nanosecond() == 0 }

// makeRoom removes what has the path of a new entry.
func (w *writer) makeRoom(at place, e *entry) error {
	if !w.merging {
		return w.root.RemoveAll(e.path)
	}
	if e.kind() == unix.S_IFDIR {
		return errors.New("a directory cannot replace the file or link of that name; remove that first")
	}
	err := unix.Unlinkat(at.dir, at.name, 0)
	if err == unix.EISDIR {
		return errors.New("a file or link cannot replace the directory of that name; remove that first")
	}
	return err
}

// isBehindLink reports whether the way to a path leads through a symbolic link. os.Root would follow one that stays in
// the directory, where other files lie beside the copy.
func (w *writer) isBehindLink(path string) bool {
	for dir, _ := split(path); dir != ""; dir, _ = split(dir) {
		if info, err := w.root.Lstat(dir); err == nil && !info.IsDir() {
			return true
		}
	}
	return false
}
