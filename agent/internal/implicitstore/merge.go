package implicitstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file carries a replica's data from an earlier task's mount (an anonymous volume or a writable uploaded file)
// into the new task's mount, as a three-way merge. A file is "shipped" if it came from the image or the project, and
// "written" if a task has created or changed it. An adopted mount has no list of shipped files. top is the mount's
// root.

// maxPasses limits how often the files that a running task has changed meanwhile are copied again.
const maxPasses = 8

// merger lays the changes of earlier tasks over a new mount. What tasks have written or deleted stays so, and all other
// files are those of the new image or project.
type merger struct {
	from, to *tree
	// copies is set if a task still uses from.
	copies bool
	// keepsBinaries is set if the image ships a database that tasks have changed. Its files only work as a set.
	keepsBinaries bool
	// copied counts the passes in which a regular file was copied. changed is set if the present pass has copied any.
	copied  map[string]int
	changed bool
}

func (s *Store) merge(ctx context.Context, from, to Mount, copies bool) (err error) {
	m := &merger{copies: copies, copied: make(map[string]int)}
	if m.from, err = s.openTree(from); err != nil {
		return err
	}
	defer m.from.root.Close()
	if m.to, err = s.openTree(to); err != nil {
		return err
	}
	defer m.to.root.Close()
	if info, err := m.from.lstat(top); err != nil || info.IsDir() != m.to.shipped[top].Access.Mode.IsDir() {
		return err // a file and a volume at the same path have nothing in common
	}
	// An adopted file has no checksum, and the release that started its task would have replaced it too.
	isEdited := m.from.shipped[top].Sum != m.to.shipped[top].Sum
	if isEdited && replicadata.IsConfigFile(to.Target) {
		return nil
	}
	if shipsFiles := len(m.from.shipped) > 1 || len(m.to.shipped) > 1; shipsFiles {
		if m.keepsBinaries, err = m.from.hasWritten(ctx, top, m.isShippedDatabase); err != nil {
			return err
		}
	}
	for range maxPasses {
		m.changed = false
		if err := m.mergeEntry(ctx, top); err != nil || !copies || !m.changed {
			return err
		}
	}
	for name, passes := range m.copied {
		if passes == maxPasses && m.from.isBinary(name) { // a log that lacks its last lines is still valid
			return fmt.Errorf("the running replica keeps writing %s, so a copy could be corrupt; use the update "+
				"order stop-first, or a tmpfs if the data is disposable", filepath.Join(from.Target, name))
		}
	}
	return nil
}

// isShippedDatabase reports whether a written file is a binary one that an image ships, or SQLite's log for one.
func (m *merger) isShippedDatabase(name string, _ fs.FileInfo) bool {
	database := strings.TrimSuffix(name, "-wal")
	_, wasShipped := m.from.shipped[database]
	_, isShipped := m.to.shipped[database]
	if !wasShipped && !isShipped {
		return false
	}
	isCache := filepath.Ext(name) == ".pyc" || strings.Contains("/"+name, "/.cache/")
	return !isCache && m.from.isBinary(name)
}

// mergeEntry merges a name whose parent is a directory in the new mount.
func (m *merger) mergeEntry(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	was, wasShipped := m.from.shipped[name]
	is, isShipped := m.to.shipped[name]
	isDatabaseFile := m.keepsBinaries && m.isBinaryInEither(name)
	mayBeLeftover := name != top && !wasShipped && !isDatabaseFile
	// Without a list, an old file may also be one that a task has unpacked.
	mayBeData := m.from.shipped == nil && !isShipped
	info, err := m.from.lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && name != top:
		isNewInImage := isShipped && !wasShipped
		if isNewInImage && !isDatabaseFile {
			return nil
		}
		return m.to.remove(name)
	case err != nil:
		return err
	case info.IsDir():
		return m.mergeDirectory(ctx, name, info)
	case mayBeLeftover && m.isLeftover(name, info):
		return nil
	case isDatabaseFile, mayBeData, m.from.written(name, info):
		return m.copyEntry(ctx, name, info)
	}
	now := stampOf(info).Access
	accessChanged := wasShipped && now != was.Access
	if accessChanged && isShipped && now.Mode.Type() == is.Access.Mode.Type() {
		return m.to.setAccess(name, now)
	}
	return nil
}

// isBinaryInEither reports whether a name is a binary file in the old mount or in the new one.
func (m *merger) isBinaryInEither(name string) bool {
	return m.from.isBinary(name) || m.to.isBinary(name)
}

// isLeftover reports whether a file only made sense in the old container. A stale socket or PID file keeps many servers
// from starting, and the empty file that the engine creates as a mount point would hide the new image's for good.
func (m *merger) isLeftover(name string, info fs.FileInfo) bool {
	mayBeMountPoint := info.Mode().IsRegular() && info.Size() == 0 && m.to.shipped[name].Size > 0
	return mayBeMountPoint || info.Mode().Type() == fs.ModeSocket || m.from.isPIDFile(name)
}

func (m *merger) mergeDirectory(ctx context.Context, name string, info fs.FileInfo) error {
	was, is := m.from.shipped[name].Access, m.to.shipped[name].Access
	if droppedByImage := was.Mode.IsDir() && !is.Mode.IsDir(); droppedByImage && !m.keepsBinaries {
		anyFile := func(string, fs.FileInfo) bool { return true }
		if written, err := m.from.hasWritten(ctx, name, anyFile); err != nil || !written {
			return err
		}
	}
	if have, err := m.to.lstat(name); err != nil || !have.IsDir() {
		if err := errors.Join(m.to.remove(name), m.to.root.Mkdir(m.to.inRoot(name), 0o700)); err != nil {
			return err
		}
	}
	old, oldErr := m.from.children(name)
	present, err := m.to.children(name)
	if err := errors.Join(oldErr, err); err != nil {
		return err
	}
	for _, child := range slices.Compact(slices.Sorted(slices.Values(append(old, present...)))) {
		err := m.mergeEntry(ctx, child)
		if deletedMeanwhile := m.copies && errors.Is(err, fs.ErrNotExist); deletedMeanwhile {
			m.changed = true
		} else if err != nil {
			return err
		}
	}
	if stampOf(info).Access == was && is.Mode.IsDir() {
		return nil // the new image may have another user
	}
	return m.copyAttributes(name, info)
}

// copyEntry puts the old version of a file in place of the new one.
func (m *merger) copyEntry(ctx context.Context, name string, info fs.FileInfo) error {
	if have, err := m.to.lstat(name); err == nil && m.copied[name] > 0 && stampOf(have) == stampOf(info) {
		return nil
	}
	if name == top {
		return m.copyFile(ctx, name, info) // in place: it is the source of a mount, and has its SELinux label
	}
	if err := m.to.remove(name); err != nil {
		return err
	}
	// A link fails between volumes with quotas of their own. No task runs, so the paths cannot change.
	if !m.copies && os.Link(m.from.path(name), m.to.path(name)) == nil {
		return nil
	}
	var err error
	switch info.Mode().Type() {
	case 0:
		return m.copyFile(ctx, name, info)
	case fs.ModeSymlink:
		var target string
		if target, err = m.from.root.Readlink(m.from.inRoot(name)); err == nil {
			err = m.to.root.Symlink(target, m.to.inRoot(name))
		}
	case fs.ModeNamedPipe:
		err = syscall.Mkfifo(m.to.path(name), 0o600)
	default:
		return nil // sockets and devices hold no data
	}
	if err != nil {
		return err
	}
	return m.to.setAccess(name, stampOf(info).Access)
}

func (m *merger) copyFile(ctx context.Context, name string, info fs.FileInfo) error {
	m.copied[name]++
	m.changed = true
	from, err := m.from.open(name)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := m.to.root.OpenFile(m.to.inRoot(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = copySparse(ctx, to, from, info.Size())
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	return m.copyAttributes(name, info)
}

// copyAttributes is for regular files and directories.
func (m *merger) copyAttributes(name string, info fs.FileInfo) error {
	from, err := m.from.open(name)
	if err != nil {
		return err
	}
	defer from.Close()
	return errors.Join(m.to.setAccess(name, stampOf(info).Access), treecopy.CopyXattrs(from, m.to.path(name)),
		m.to.setModified(name, info.ModTime()))
}
