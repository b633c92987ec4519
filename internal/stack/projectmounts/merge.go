package projectmounts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/internal/base/filekind"
)

// This file has the rules of a three-way merge between the old and the new upload of a project directory (the seeds)
// and the volume, to which tasks have written.

// difference is a path that differs between two seeds, with its state in a volume to which tasks have written.
type difference struct {
	path string
	// have is in the volume, and next in the new seed. Either may be zero.
	have, next entry
	// changed is set if a task has created, changed or removed the file.
	changed bool
	// added is set if an earlier merge has created the file.
	added bool
	// amongUploads is set if tasks have created files of the same type in its directory.
	amongUploads bool
}

// action is what a merge does with a difference.
type action int

const (
	ignore action = iota
	// apply gives the volume the seed's version of the path, which may be none.
	apply
	// keep leaves a file that the seed no longer has.
	keep
	// adopt notes that a task has written what the seed now has too, so that a rollback does not undo the write.
	adopt
	// conflict and skipData leave the file, and show that the project's directory may be a copy of a data directory.
	conflict
	skipData
)

// action decides about one path. hasSource is set if the seed has any source or config file.
func (d difference) action(hasSource bool) action {
	kind, exists, isDeleted := filekind.Of(d.path), d.have.Content != "", d.next.Content == ""
	both := func(is func(entry) bool) bool { return (!exists || is(d.have)) && (isDeleted || is(d.next)) }
	isText := kind != filekind.State && both(func(e entry) bool { return e.Text })
	isAsset := kind == filekind.Asset && both(func(e entry) bool { return e.Mode.IsRegular() })
	isDirectory := both(func(e entry) bool { return e.Content == isDirectory })
	isSame := d.have.Content == d.next.Content
	switch {
	case isDirectory && !exists && !isDeleted && !d.changed:
		return apply
	case isDirectory, kind == filekind.Log && isText, isSame && !isText && !isAsset:
		return ignore
	case !isText && !isAsset:
		return skipData
	case isDeleted && d.added && !d.changed && filekind.IsSource(d.path):
		return apply
	case isDeleted:
		return keep
	case isSame && d.changed && kind == filekind.Code: // a person has copied it there, which resolves the conflict
		return apply
	case isSame && d.changed:
		return adopt
	case d.changed:
		return conflict
	case isAsset && (d.amongUploads || !hasSource), !exists && d.amongUploads && !filekind.IsSource(d.path):
		return skipData
	}
	return apply
}

// merge is the plan for an edit of a volume to which tasks have written.
type merge map[action][]difference

// planMerge decides about an edit. The text files of a data directory, such as a database's manifest, are valid only
// with its other files. So an edit that includes data is withheld as a whole, unless the rest of it is program code.
func planMerge(differences []difference, next listing) (merge, error) {
	m, hasSource := merge{}, slices.ContainsFunc(slices.Collect(maps.Keys(next)), filekind.IsSource)
	for _, d := range differences {
		a := d.action(hasSource)
		m[a] = append(m[a], d)
	}
	files := m.files(apply)
	mayBeData := func(file string) bool { return !filekind.IsCode(file) && filekind.Of(file) != filekind.Asset }
	isCodeEdit := slices.ContainsFunc(files, filekind.IsCode) && !slices.ContainsFunc(files, mayBeData)
	for _, d := range m[conflict] {
		switch {
		case isCodeEdit && !filekind.IsCode(d.path):
		case d.have.Content == "":
			return m, fmt.Errorf("a task has removed %q from it", d.path)
		default:
			return m, fmt.Errorf("a task has changed %q in it", d.path)
		}
	}
	if len(m[skipData]) > 0 && !isCodeEdit {
		return m, fmt.Errorf("tasks have written to it, and the edit includes %q, which may be data",
			m[skipData][0].path)
	}
	return m, nil
}

// files returns the paths with these actions, except those of new directories.
func (m merge) files(actions ...action) (paths []string) {
	for _, a := range actions {
		for _, d := range m[a] {
			if a != apply || d.next.Content != isDirectory {
				paths = append(paths, d.path)
			}
		}
	}
	return paths
}

// authored returns those paths with these actions that a person has changed: code, configuration, and files that the
// volume has and no task has touched.
func (m merge) authored(actions ...action) (paths []string) {
	for _, a := range actions {
		for _, d := range m[a] {
			isUntouched := d.have.Mode.IsRegular() && d.have.Content != "" && !d.changed
			if filekind.IsAuthored(d.path) || isUntouched {
				paths = append(paths, d.path)
			}
		}
	}
	return paths
}
