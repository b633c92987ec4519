package volumehost

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file is the part of an activation (activate.go) that puts staged files at a host path, without losing any that
// are there.

const (
	// labelParents travels with host data. It has "UID:GID:MODE" of each directory above it, the innermost first.
	labelParents = "miniswarm.host-parents"
	parentFormat = "%d:%d:%o"
	lostAndFound = "lost+found"
)

// arrival identifies what the last activation has put at a host path.
type arrival struct{ Identity string }

// hasArrivedAt reports whether an activation, rather than the user, has made what is at the path.
func (p place) hasArrivedAt(path string) bool {
	var a arrival
	found, _ := p.read(arrivalFile, &a)
	now, err := identity(path)
	return found && err == nil && a.Identity == now && !isLink(path)
}

// onlyFile returns the name of the file in the staged copy of a single file.
func onlyFile(staged string, p volumecopy.HostPath) (string, error) {
	entries, err := os.ReadDir(staged)
	if err != nil {
		return "", err
	}
	if len(entries) != 1 || !entries[0].Type().IsRegular() {
		return "", volumecopy.Refuse(volumecopy.BadArchive, "the data for the %s must be one regular file", p)
	}
	return entries[0].Name(), nil
}

// install puts the staged files at a host path, after it has renamed other files to a.Kept.
func (c *conversation) install(a activation, v volume, parents string) error {
	if err := makeParents(v.host, strings.Fields(parents)); err != nil {
		return err
	}
	switch {
	case a.Kept != "":
		if err := renameToNew(v.dir, a.Kept); err != nil {
			return err
		}
		c.log.Info("keeping replaced files", "volume", v.name, "path", a.Kept)
	case !isVacant(v.dir):
		return hasOtherFiles(v)
	case os.Remove(v.dir) != nil && !missing(v.dir) && !v.host.File:
		a.Fills = true // settle does it, also after a crash
		return c.place.write(activationFile, a)
	}
	return renameToNew(a.staged(c.place), v.dir)
}

// renameToNew refuses a path that exists, so files that have appeared there since the last check are safe.
func renameToNew(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	if lacksFlag := err == unix.EINVAL || err == unix.ENOSYS; lacksFlag && missing(to) {
		err = unix.Rename(from, to)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// fill moves the staged files into a directory that cannot be replaced, such as a mount point. It can be repeated.
func fill(staged, dir string) error {
	var st unix.Stat_t
	entries, err := os.ReadDir(staged)
	if err := errors.Join(err, unix.Lstat(staged, &st)); err != nil {
		return err
	}
	if err := errors.Join(os.Lchown(dir, int(st.Uid), int(st.Gid)), unix.Chmod(dir, st.Mode&0o7777)); err != nil {
		return err
	}
	for _, e := range entries {
		to := filepath.Join(dir, e.Name())
		if e.Name() == lostAndFound {
			_ = unix.Rmdir(to) // the disk's own is empty, if it has one
		}
		if err := renameToNew(filepath.Join(staged, e.Name()), to); err != nil {
			return err
		}
	}
	return safefile.SyncDir(dir)
}

// describeParents returns the value of labelParents. A directory also lacks the permissions that one above it denies,
// because that one may already exist on the target, and be open.
func describeParents(path string) (text string) {
	allowed := uint32(0o775)
	for i := 1; i < len(path); i++ {
		var st unix.Stat_t
		if path[i] != '/' || unix.Stat(path[:i], &st) != nil {
			continue
		}
		text = fmt.Sprintf(parentFormat+" %s", st.Uid, st.Gid, st.Mode&allowed, text)
		if st.Mode&unix.S_IXOTH == 0 {
			allowed = 0o700
		}
	}
	return text
}

// makeParents creates the missing directories above a path. Those of a user's path are private unless described.
func makeParents(p volumecopy.HostPath, described []string) error {
	if p.Path = filepath.Dir(filepath.Clean(p.Path)); !missing(p.Path) {
		return nil
	}
	uid, gid, mode := -1, -1, fs.FileMode(0o700)
	if len(described) > 0 {
		_, _ = fmt.Sscanf(described[0], parentFormat, &uid, &gid, &mode) // or else it stays private
		described = described[1:]
	} else if p.Created {
		mode = 0o755
	}
	if err := makeParents(p, described); err != nil {
		return err
	}
	if err := safefile.MkdirAll(p.Path, 0o700); err != nil {
		return err
	}
	return errors.Join(os.Chmod(p.Path, mode&0o775), os.Lchown(p.Path, uid, gid))
}
