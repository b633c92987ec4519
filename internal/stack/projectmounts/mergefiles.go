package projectmounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// This file does the I/O for merge.go, which merges a new upload of a project directory (a seed) into a volume to which
// tasks have written.

// originAttribute is an extended attribute of a file whose history the volume's seed does not show. If it is lost, a
// file that the seed lacks counts as a task's.
const originAttribute = "user.miniswarm.origin"

// The values of originAttribute. The first two are followed by the file's digest.
const (
	originAdded = "added "
	originKept  = "kept "
	originTask  = "task"
)

const executable fs.FileMode = 0o100

func originOf(root *os.Root, path string) string {
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	value := make([]byte, 128)
	n, err := unix.Fgetxattr(int(f.Fd()), originAttribute, value)
	if err != nil {
		return ""
	}
	return string(value[:n])
}

func setOrigin(root *os.Root, path, origin string) error {
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fsetxattr(int(f.Fd()), originAttribute, []byte(origin), 0); err != nil {
		return &os.PathError{Op: "setxattr", Path: path, Err: err}
	}
	return nil
}

// planMerge compares the edit with the volume. Owners do not count, because they differ between checkouts.
func (e *edit) planMerge(ctx context.Context) (merge, error) {
	var differences []difference
	uploads := make(map[string]map[string]bool) // by directory
	budget := int64(projectfiles.MaxBytes)
	for _, path := range e.paths() {
		next, dir := e.next[path], filepath.Dir(path)
		differs := func(l listing) bool {
			return l[path].Content != next.Content || next.Text && (l[path].Mode^next.Mode)&executable != 0
		}
		if filekind.IsCache(path) || !slices.ContainsFunc(e.old, differs) {
			continue
		}
		d, err := e.differenceAt(path, &budget)
		if err := errors.Join(err, context.Cause(ctx)); err != nil {
			return nil, fmt.Errorf("it cannot be compared with the edit (%w)", err)
		}
		if uploads[dir] == nil {
			uploads[dir] = e.createdTypes(dir)
		}
		d.amongUploads = uploads[dir][fileType(path)]
		differences = append(differences, d)
	}
	return planMerge(differences, e.next)
}

func isBinaryData(path string, e entry) bool {
	return e.Content != "" && e.Mode.IsRegular() && !e.Text && filekind.Of(path) != filekind.Asset
}

// differenceAt compares one path. budget is the number of bytes of binary data that may still be read.
func (e *edit) differenceAt(path string, budget *int64) (d difference, err error) {
	d = difference{path: path, next: e.next[path]}
	if info, err := e.data.Lstat(path); err == nil && isBinaryData(path, d.next) {
		// It is data unless a person has copied it there. A database may be too large to read, but no seed is.
		if info.Size() > *budget {
			return d, nil
		}
		*budget -= info.Size()
	}
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		info, err := e.data.Lstat(dir)
		if isReplaced := err == nil && !info.IsDir(); isReplaced || err != nil && !e.old.has(dir, "") {
			d.changed = true
			return d, nil
		}
	}
	if d.have, _, err = entryAt(e.data, path); err != nil {
		return d, err
	}
	origin := ""
	if d.have.Mode.IsRegular() {
		origin = originOf(e.data, path)
	}
	d.added = origin == originAdded+d.have.Content
	isSent := d.added || origin == originKept+d.have.Content || e.old.has(path, d.have.Content)
	d.changed = origin == originTask || !isSent
	return d, nil
}

// fileType returns the extension of a file. All assets have one type.
func fileType(path string) string {
	if filekind.Of(path) == filekind.Asset {
		return "asset"
	}
	return filepath.Ext(path)
}

// createdTypes returns the types of the files that tasks have created in a directory.
func (e *edit) createdTypes(dir string) map[string]bool {
	types := make(map[string]bool)
	f, err := e.data.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return types // the edit creates it
	}
	defer f.Close()
	for err == nil {
		var files []fs.DirEntry
		files, err = f.ReadDir(1024)
		for _, file := range files {
			path := filepath.Join(dir, file.Name())
			isListed := slices.ContainsFunc(e.old, func(l listing) bool { return l[path].Content != "" })
			if t := fileType(path); !types[t] && !isListed && file.Type().IsRegular() {
				origin := originOf(e.data, path)
				types[t] = origin == "" || origin == originTask
			}
		}
	}
	return types
}

// stage prepares the unpacked files for a merge, and returns the paths to change.
func (e *edit) stage(m merge) (paths []string, err error) {
	staged, err := os.OpenRoot(e.content)
	if err != nil {
		return nil, err
	}
	defer staged.Close()
	replaced := listing{}
	for _, d := range m[apply] {
		paths, replaced[d.path] = append(paths, d.path), d.have
		if d.next.Content != "" {
			err = errors.Join(err, e.stageFile(staged, d))
		}
	}
	for path := range e.next { // a new directory is moved as a whole
		_, isApplied := replaced[path]
		if _, inNewDirectory := replaced[filepath.Dir(path)]; inNewDirectory && !isApplied {
			err = errors.Join(err, staged.RemoveAll(path))
		}
	}
	for _, d := range m[keep] {
		if !d.changed {
			err = errors.Join(err, setOrigin(e.data, d.path, originKept+d.have.Content))
		}
	}
	for _, d := range m[adopt] {
		err = errors.Join(err, setOrigin(e.data, d.path, originTask))
	}
	e.old = append(e.old, replaced)
	return paths, err
}

// stageFile gives a file the owner and mode of the one that it replaces, because tasks may have set those. A new file
// gets the owner of its directory, if tasks have changed that.
func (e *edit) stageFile(staged *os.Root, d difference) error {
	isNew := d.have.Content == ""
	if (isNew || d.added) && d.next.Mode.IsRegular() {
		if err := setOrigin(staged, d.path, originAdded+d.next.Content); err != nil {
			return err
		}
	}
	if !isNew {
		mode := d.have.Mode.Perm()
		if (e.old[0][d.path].Mode^d.next.Mode)&executable != 0 {
			mode = d.next.Mode
		}
		return errors.Join(staged.Lchown(d.path, int(d.have.UID), int(d.have.GID)), staged.Chmod(d.path, mode))
	}
	for dir := filepath.Dir(d.path); ; dir = filepath.Dir(dir) {
		parent, _, err := entryAt(e.data, dir)
		if err == nil && parent.Content == "" && dir != "." {
			continue
		}
		sentParent, _, sentErr := entryAt(staged, dir)
		if err := errors.Join(err, sentErr); err != nil || parent.UID == sentParent.UID {
			return err
		}
		return staged.Lchown(d.path, int(parent.UID), int(parent.GID))
	}
}
