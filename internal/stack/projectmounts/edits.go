package projectmounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file implements how edits reach a volume. A seed is the uploaded archive of a project directory, which fills a
// volume. When the user changes the directory and deploys again, an edit updates the volume to the new seed.

// asidePrefix begins the name of a directory beside a volume's data, with the files that an edit has taken out.
const asidePrefix = "miniswarm-replaced-"

// BringEdits gives each volume the seed that its mount names. If tasks have written to it, planMerge decides.
func (s *Store) BringEdits(ctx context.Context, mounts []mount.Mount, setAccess SetAccessFunc) error {
	var errs []error
	for _, m := range mounts {
		id, _ := cluster.Seed(m)
		if id == "" {
			continue
		}
		err := s.withOtherSeed(ctx, m.Source, id, func(v volume.Volume) error {
			merged, err := s.bringEdit(ctx, v, id, setAccess)
			return errors.Join(err, saveResult(v, id, resultOf(merged, err)))
		})
		if err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", m.Source, err))
		}
	}
	return errors.Join(errs...)
}

// Warnings names the volumes that lack the seed which their mounts name.
func (s *Store) Warnings(ctx context.Context, service string, mounts []mount.Mount) (warnings []string) {
	for _, m := range mounts {
		id, _ := cluster.Seed(m)
		if id == "" {
			continue
		}
		_ = s.withOtherSeed(ctx, m.Source, id, func(v volume.Volume) error { // the user does without the warning
			if isUserMade(v) {
				return nil
			}
			why := fmt.Sprintf("it has a different version; run 'miniswarm service update --force %s', "+
				"and if this persists, read the node's log", service)
			next, _ := s.listingOf(ctx, v.Mountpoint, id) // without it, any write by a task is the reason
			if check := s.checkEdit(ctx, v, api.EditRequest{Seed: id, Listing: next}); check.Obstacle != "" {
				why = check.Obstacle + ". " + projectfiles.WaysOut(m.Source)
			}
			for _, dir := range beside(v.Mountpoint, asidePrefix) {
				why += ". What a task wrote during an edit may be in " + dir
			}
			warnings = append(warnings, fmt.Sprintf(
				"this version of the directory at %s is NOT deployed to volume %s: %s",
				m.Target, m.Source, why))
			return nil
		})
	}
	return warnings
}

// beside returns the paths beside a volume's data whose names have the prefix.
func beside(data, prefix string) []string {
	paths, _ := fs.Glob(os.DirFS(filepath.Dir(data)), prefix+"*") // the pattern is valid
	for i, name := range paths {
		paths[i] = filepath.Join(filepath.Dir(data), name)
	}
	return paths
}

func (s *Store) bringEdit(
	ctx context.Context, v volume.Volume, id string, setAccess SetAccessFunc,
) (m merge, err error) {
	e, err := s.openEdit(ctx, v)
	if err != nil {
		return nil, err
	}
	defer e.data.Close()
	if _, wasWithheld := lastResult(v, id); wasWithheld && e.written != nil { // saves a download at each restart
		if e.next, err = s.listingOf(ctx, v.Mountpoint, id); err != nil {
			return nil, err
		}
		if m, err = e.planMerge(ctx); err != nil {
			return m, err
		}
	}
	err = s.unpack(ctx, id, v.Mountpoint, func(content string) (err error) {
		e.content = content
		if e.next, err = saveListing(v.Mountpoint, id, content); err != nil {
			return err
		}
		if err := setMetadata(content, setAccess); err != nil {
			return err
		}
		if e.written == nil {
			return e.apply(e.paths(), seedsOf(v), id)
		}
		m, err = e.merge(ctx, seedsOf(v), id)
		return err
	})
	return m, err
}

// merge applies an edit to a volume that tasks have written to.
func (e *edit) merge(ctx context.Context, seeds []string, id string) (merge, error) {
	m, err := e.planMerge(ctx)
	if err != nil {
		return m, err
	}
	paths, err := e.stage(m)
	if err != nil {
		return m, err
	}
	return m, e.apply(paths, seeds, id)
}

// edit changes a volume from one seed to another, file by file, while other tasks may use it. A task's new files stay
// where they are. A file that the edit replaces is moved aside in one step, and only then compared with what was sent.
// Directories stay, because containers may have mounts on them or of them.
type edit struct {
	old     sent
	next    listing
	content string // has the files of next
	data    *os.Root
	aside   *os.Root
	// written says how tasks have changed the volume. It is nil if they have not.
	written error
}

func (e *edit) setSeeds(ids ...string) error {
	return SetSeeds(e.data.Name(), ids, e.written != nil)
}

// paths returns those that differ between the seeds, each directory before its content.
func (e *edit) paths() []string {
	differs := make(map[string]bool)
	for _, old := range e.old {
		for _, l := range []listing{old, e.next} {
			for path := range l {
				was, next := old[path], e.next[path]
				if was.Text = next.Text; was != next { // Stored by 0.6: listings without that field
					differs[path] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(differs))
}

// apply names both seeds in the volume until it is done. So after a power cut, the next task completes the edit.
func (e *edit) apply(paths, seeds []string, id string) error {
	data := e.data.Name()
	for _, path := range paths {
		if err := checkNoWriter(e.data, path); err != nil {
			return err
		}
	}
	if !slices.Contains(seeds, id) {
		if err := e.setSeeds(append(seeds, id)...); err != nil {
			return err
		}
	}
	aside, err := os.MkdirTemp(filepath.Dir(data), asidePrefix)
	if err != nil {
		return err
	}
	if e.aside, err = os.OpenRoot(aside); err != nil {
		return err
	}
	defer e.aside.Close()
	whole := make(map[string]bool) // the paths that are done with all that is in them
	for i := 0; i < len(paths) && err == nil; i++ {
		if path := paths[i]; whole[filepath.Dir(path)] {
			whole[path] = true
		} else {
			whole[path], err = e.change(path, strconv.Itoa(i))
		}
	}
	if len(paths) > 0 {
		err = errors.Join(err, treecopy.SyncFileSystem(data))
	}
	if err := errors.Join(err, e.sweep()); err != nil {
		return err
	}
	if err := e.setSeeds(id); err != nil {
		return err
	}
	RemoveOtherListings(data, id)
	return nil
}

// RemoveOtherListings removes the listings beside a volume's data, except that of one seed.
func RemoveOtherListings(data, id string) {
	for _, file := range beside(data, listingPrefix) {
		if file != listingFile(data, id) {
			_ = os.Remove(file) // it goes with the volume at the latest
		}
	}
}

// change gives a path what the next seed has there. asideName is a free name in the directory aside.
func (e *edit) change(path, asideName string) (isWhole bool, err error) {
	next, staged := e.next[path], filepath.Join(e.content, path)
	have, err := e.data.Lstat(path)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	case err != nil && next.Content == "":
		return true, nil
	case err == nil && have.IsDir() && next.Content == "":
		return false, nil
	case err == nil && have.IsDir() && next.Content == isDirectory:
		var st unix.Stat_t
		if err := unix.Lstat(staged, &st); err != nil {
			return false, err
		}
		return false, errors.Join(e.data.Lchown(path, int(st.Uid), int(st.Gid)), e.data.Chmod(path, next.Mode))
	}
	dir, err := e.data.OpenFile(filepath.Dir(path), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	fd, name, outside := int(dir.Fd()), filepath.Base(path), filepath.Join(e.aside.Name(), asideName)
	moveIn := func(flags uint) error { return unix.Renameat2(unix.AT_FDCWD, outside, fd, name, flags) }
	how := uint(unix.RENAME_NOREPLACE)
	if next.Content == "" {
		err = unix.Renameat(fd, name, unix.AT_FDCWD, outside)
	} else if err = os.Rename(staged, outside); err == nil {
		if err = moveIn(how); err == nil {
			return true, nil
		}
		how = unix.RENAME_EXCHANGE
		err = moveIn(how)
	}
	if err != nil {
		return false, fmt.Errorf("replace %q: %w", path, err)
	}
	if err := errors.Join(checkNoWriter(e.aside, asideName), e.old.check(e.aside, asideName, path)); err != nil {
		return false, errors.Join(fmt.Errorf("a task has written to %q during the edit: %w", path, err), moveIn(how))
	}
	return true, nil
}

// checkNoWriter returns an error if a process has a file open for writing. The kernel then refuses a lease.
func checkNoWriter(root *os.Root, path string) error {
	if info, err := root.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close() // ends the lease
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return fmt.Errorf("a task may have %q open for writing: %w", path, err)
	}
	return nil
}

// sweep deletes the files that were moved aside, but only if they still match an uploaded version. It returns an error
// if any file of this edit remains.
func (e *edit) sweep() error {
	isSent := make(map[string]bool)
	for _, l := range append(slices.Clip(e.old), e.next) {
		for _, entry := range l {
			isSent[entry.Content] = true
		}
	}
	for _, dir := range beside(e.data.Name(), asidePrefix) { // a power cut may have left some
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		var paths []string
		_ = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, _ error) error { // what is missed stays
			paths = append(paths, path)
			return nil
		})
		for _, path := range slices.Backward(paths) {
			writer := checkNoWriter(root, path)
			file, isData, err := entryAt(root, path)
			if writer == nil && err == nil && (!isData || isSent[file.Content]) {
				_ = os.Remove(filepath.Join(dir, path)) // a directory with files stays
			}
		}
		root.Close()
	}
	if _, err := os.Lstat(e.aside.Name()); err == nil {
		return fmt.Errorf("what a task wrote during the edit is kept in %s", e.aside.Name())
	}
	return nil
}
